"""The folders explain the product: none is too full to look through, and each says what it is for."""

import ast
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ROOMS = [each.parent for top in ("cmd", "reconciler") for each in (ROOT / top).rglob("__init__.py")]
LISTS = {
    "reconciler/resources",
    "reconciler/ports",
    "reconciler/sim",
    "reconciler/testing",
    "reconciler/adapters/http_api/routes",
    "cmd/vcl/verbs",
    "cmd/vcl/checks",
}
"""Each file there is one of a list: a value, a port, its twin, its contract, an endpoint, a verb, a check."""


def test_a_room_has_a_dozen_files_at_most():
    full = {str(room.relative_to(ROOT)) for room in ROOMS if len(list(room.glob("[!_]*.py"))) > 12}
    assert full == LISTS


def test_a_room_says_what_it_is_for():
    assert [
        room for room in ROOMS if not ast.get_docstring(ast.parse((room / "__init__.py").read_text()))
    ] == []
