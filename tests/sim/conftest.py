"""The twins are tested without waiting."""

from tests.impatient import Impatient


def pytest_asyncio_loop_factories(config, item):
    return {"loop": Impatient}
