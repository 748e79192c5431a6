"""The loops are tested against twins, without waiting."""

import asyncio

from tests.impatient import Impatient


def pytest_asyncio_loop_factories(config, item):
    on_disk = hasattr(item.module, "SqliteStore")  # it has threads of its own
    return {"loop": asyncio.new_event_loop if on_disk else Impatient}
