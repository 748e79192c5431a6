"""A person at the pages of a VM and a node, while much happens, with one real daemon behind them."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from typing import Any

import pytest

pytestmark = pytest.mark.slow

BIG = """\
apiVersion: vcl/v1
kind: VirtualMachine
metadata: {name: big}
spec: {cpu: {cores: 1}, memory: 64Ti, controller: dummy}
"""
forwarded = sys.modules["vcl_lab_browser"].forwarded
KNOWS = "(name) => rows.get('events').some((each) => each.name === name && each.reason === 'Started')"
LINES = (
    "(td) => { const text = new Range(); text.selectNodeContents(td); return text.getClientRects().length }"
)


@pytest.fixture
def home(node: Any) -> Iterator[Any]:
    """A node with the running VM web, whose page is at `url`."""
    node.options["dummy"] = {"faults": {"web": {"refusesShutdown": True}}}
    node.start()
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    with forwarded(node.socket) as node.url:
        yield node


def starts(page: Any, home: Any, name: str) -> None:
    """Something happens that has nothing to do with web, and the page knows of it."""
    home.save(name)
    page.evaluate("import('/page/live.js').then((live) => void (window.rows = live.rows))")
    page.wait_for_function(KNOWS, arg=name)
    answered(page)


def answered(page: Any) -> None:
    """What the page has asked until now is known here."""
    page.evaluate("fetch('/version').then((answer) => answer.text())")


class Work:
    """What a node answers of its snapshots or its backups while it works on one for long."""

    def __init__(self, page: Any, path: str) -> None:
        self.answer: dict[str, Any] = {"elsewhere": "", "items": []}
        page.route(f"**/web/{path}", self._answer)

    def is_at(self, done: float, **more: object) -> None:
        self.answer["work"] = {"verb": "taking", "thing": "it", "done": done, "ended": False, **more}

    def _answer(self, route: Any) -> None:
        if route.request.method == "POST":
            self.is_at(0.1)
        route.fulfill(json=self.answer)


@pytest.mark.parametrize(("path", "words"), [("snapshots", "Take a snapshot"), ("backups", "Back up now")])
def test_long_work_is_followed_to_its_end(home: Any, visit: Any, path: str, words: str) -> None:
    page = visit(home.url)
    work = Work(page, path)
    page.goto(f"{home.url}/#/vm/web")
    page.click(f"text={words}")
    page.wait_for_selector("progress[value='0.1']")
    work.is_at(0.4)
    page.wait_for_selector("progress[value='0.4']")
    work.is_at(0.4, ended=True, error="the disk is full")
    work.answer["reverting"] = "old"
    page.wait_for_selector("text=taking it has failed: the disk is full")
    page.wait_for_selector("text=half of snapshot old")


def test_what_happens_elsewhere_disturbs_nobody(home: Any, visit: Any) -> None:
    """A button keeps the focus, and so the click that has begun; and nothing is asked anew."""
    home.save("big", BIG)
    page = visit(home.url)
    asked: list[str] = []
    page.on("request", lambda request: asked.append(request.url))
    for number, (place, held) in enumerate(
        {"": "section[aria-label^=Needs] a", "node/r1": "text=Drain…", "vm/web": "text=Pause"}.items()
    ):
        page.goto(f"{home.url}/#/{place}")
        button = page.wait_for_selector(held)
        page.wait_for_load_state("networkidle")
        button.focus()
        asked.clear()
        starts(page, home, f"other{number}")
        assert button.evaluate("(each) => each === document.activeElement"), place
    assert [url for url in asked if "as=Text" in url or "events" in url] == []


def test_a_long_message_breaks_no_figure_beside_it(home: Any, visit: Any) -> None:
    home.save("big", BIG.replace("64Ti", "1000Ti"))
    page = visit(home.url)
    page.set_viewport_size({"width": 900, "height": 700})
    page.wait_for_selector("[data-vm=big]:has-text('Unschedulable')")
    assert page.locator("[data-vm=big] .message").evaluate(LINES) > 1
    assert page.locator("[data-vm=big] td:text-is('1000 TiB')").evaluate(LINES) == 1


def test_a_vm_that_will_not_stop_has_its_console_and_its_screen(home: Any, visit: Any) -> None:
    page = visit(f"{home.url}/#/vm/web")
    page.click("text=Stop…")
    page.click("dialog >> text=Stop >> nth=-1")
    page.wait_for_selector(".badge:has-text('Stopping')")
    assert page.locator(".buttons .button").all_inner_texts() == ["Console", "Screen", "Edit"]


def test_a_vm_is_paused_resumed_stopped_and_started_by_its_buttons(node: Any, visit: Any) -> None:
    node.start()
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    with forwarded(node.socket) as url:
        page = visit(f"{url}/#/vm/web")
        for button, phase in (("Pause", "Paused"), ("Resume", "Running")):
            page.click(f".buttons >> text={button}")
            page.wait_for_selector(f".badge:has-text('{phase}')")
        page.click("text=Stop…")
        page.click("dialog >> text=Stop >> nth=-1")
        page.wait_for_selector(".badge:has-text('Stopped')")
        page.click(".buttons >> text=Start")
        page.wait_for_selector(".badge:has-text('Running')")


def test_charts_end_with_their_page(home: Any, visit: Any) -> None:
    """Also those of a node that never answered."""
    page = visit(home.url)
    page.clock.install()
    asked: list[str] = []
    page.route("**/usage", lambda route: (asked.append(route.request.url), route.fulfill(status=500)))
    page.goto(f"{home.url}/#/vm/web")
    page.wait_for_selector("text=status 500")
    page.click("#head .home")
    page.wait_for_selector("[data-vm=web]")
    before = len(asked)
    for _ in range(3):
        page.clock.run_for(2500)
        answered(page)
    assert len(asked) == before


def test_it_says_since_when_the_whole_is_not_well(home: Any, visit: Any) -> None:
    home.save("broken", "kind: Nothing\n")
    visit(home.url).wait_for_selector("li:has-text('broken.yaml: not valid ·') >> time")
