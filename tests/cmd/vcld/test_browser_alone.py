"""A person at the page in a browser, with one real daemon behind it that is not always there."""

from __future__ import annotations

import json
import signal
import sys
from pathlib import Path
from typing import Any

import pytest

pytestmark = pytest.mark.slow

browser = sys.modules["vcl_lab_browser"]
OWN = (
    "const mine = WebSocket.prototype, all = Object.getOwnPropertyDescriptors(Object.getPrototypeOf(mine));"
    "Object.defineProperties(mine, all)"
)
"""noVNC looks for what a WebSocket can do in its class itself, and Playwright's has it from another."""
LOADED = "performance.getEntriesByType('resource').some((each) => each.name.endsWith('/machine.js'))"
ACTIVE = "document.activeElement.id"


@pytest.fixture
def home(node: Any, tmp_path: Path) -> Any:
    """A node that serves the page, with the running VM web."""
    node.open_api(tmp_path)
    node.start()
    node.save("web")
    node.until(lambda: "the API is at port" in node.log() and node.phase("web") == "Running", 60)
    return node


def sign_in(page: Any, home: Any, name: str = "ann") -> None:
    page.fill("#token", home.token(name, "admin"))
    page.click("text=Sign in")
    page.wait_for_selector("#head a")


def write(page: Any, text: str) -> None:
    area = page.locator("textarea:not([disabled])")
    area.wait_for()
    area.fill(text)
    page.wait_for_selector("text=Saving this")


def test_a_new_vm_replaces_none_without_asking(home: Any, visit: Any) -> None:
    page = visit(f"{home.url}/#/new")
    sign_in(page, home)
    page.wait_for_selector("text=new.yaml:4:")
    assert page.locator("button:has-text('Save')").is_disabled()
    before = (home.manifests / "web.yaml").read_text()
    write(page, before.replace("64Mi", "32Mi"))
    page.click("button:has-text('Save')")
    page.click("dialog:has-text('Replace web?') >> text=Cancel")
    assert (home.manifests / "web.yaml").read_text() == before
    page.click("button:has-text('Save')")
    page.click("dialog >> text=Replace >> nth=-1")
    page.wait_for_selector("text=web: configured")
    page.wait_for_selector(".title >> text=web")


def test_an_edit_deletes_nothing_without_asking(home: Any, visit: Any) -> None:
    """Neither the VM, by another name, nor what stands beside it in its file."""
    file = home.manifests / "web.yaml"
    web = file.read_text()
    file.write_text(both := f"{web}---\n{web.replace('web', 'db')}")
    home.until(lambda: home.phase("db") == "Running")
    page = visit(f"{home.url}/#/edit/web")
    sign_in(page, home)
    for text, lost in ((both.replace("web", "www"), "web"), (web, "db")):
        write(page, text)
        page.wait_for_selector(f"text=Saving this deletes VirtualMachine {lost}.")
        page.click("button:has-text('Save')")
        page.click(f"dialog:has-text('Delete VirtualMachine {lost}?') >> text=Cancel")
        assert file.read_text() == both
    page.click("button:has-text('Save')")
    page.click("dialog button.danger")
    page.wait_for_selector("text=web: unchanged")
    assert file.read_text() == web


def test_what_is_written_is_not_lost(home: Any, visit: Any) -> None:
    """By a link, nor because the sign-in ends meanwhile."""
    page = visit(f"{home.url}/#/edit/web")
    sign_in(page, home)
    text = (home.manifests / "web.yaml").read_text().replace("64Mi", "32Mi")
    write(page, text)
    page.once("dialog", lambda dialog: dialog.dismiss())
    page.click("#head .home")
    assert (page.input_value("textarea"), page.url) == (text, f"{home.url}/#/edit/web")
    page.context.clear_cookies()
    page.locator("textarea").press("End")
    page.keyboard.type("# mine")
    page.wait_for_selector(".problems >> text=Your sign-in has ended.")
    with page.expect_popup() as opened:
        page.click("text=Sign in in another tab")
    sign_in(opened.value, home, "ann2")
    opened.value.close()
    page.click("button:has-text('Save')")
    page.wait_for_selector("text=web: configured")
    assert "# mine" in (home.manifests / "web.yaml").read_text()


def test_keys_lead_to_the_content(home: Any, visit: Any) -> None:
    page = visit(f"{home.url}/#/edit/web")
    sign_in(page, home)
    page.wait_for_selector("textarea:not([disabled])")
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    assert (page.evaluate(ACTIVE), page.url) == ("content", f"{home.url}/#/edit/web")
    page.focus("#head .home")
    page.keyboard.press("Enter")
    page.wait_for_selector("text=All is well.")
    assert page.evaluate(ACTIVE) == "content"


def test_a_node_that_falls_silent_is_told(home: Any, visit: Any) -> None:
    """Its connections stay open, as those of a host without power do."""
    page = visit(home.url)
    page.clock.install()
    sign_in(page, home)
    page.wait_for_selector("text=All is well.")
    home.process.send_signal(signal.SIGSTOP)
    page.clock.fast_forward(26_000)
    page.wait_for_selector("text=This node does not answer")
    home.process.send_signal(signal.SIGCONT)
    page.wait_for_selector("text=This node does not answer", state="detached")


def test_pages_open_while_the_node_does_not_answer(home: Any, visit: Any) -> None:
    page = visit(home.url)
    sign_in(page, home)
    home.until(lambda: page.evaluate(LOADED))
    page.evaluate("import('/page/machine.js').then(() => 0)")  # with all that it needs
    page.route("**/page/*.js", lambda route: route.abort())
    page.click("[data-vm=web] a >> nth=0")
    page.wait_for_selector(".title >> text=web")


def test_a_page_that_did_not_load_says_so(home: Any, visit: Any) -> None:
    page = visit(home.url)
    page.route("**/page/machine.js", lambda route: route.abort())
    sign_in(page, home)
    page.click("[data-vm=web] a >> nth=0")
    page.wait_for_selector("text=This node did not send all of the page.")
    page.unroute("**/page/machine.js")
    page.click("text=Load it again")
    page.wait_for_selector(".title >> text=web")


def test_only_links_that_lead_somewhere_are_offered(home: Any, visit: Any) -> None:
    """To another node when this one is lost."""
    rows = {"me": {"role": "admin"}, "cluster": {"node": "r1"}, "node/r2": {"address": "fd00::2"}}
    told = {"content_type": "text/event-stream", "body": f"event: all\ndata: {json.dumps(rows)}\n\n"}
    page = visit(home.url)
    page.route("**/board", lambda route: route.fulfill(**told))
    sign_in(page, home)
    page.wait_for_selector("[role=alert] a[href^='https://[fd00::2]:']")
    with browser.forwarded(home.socket) as url:
        page = visit(url)
        page.route("**/board", lambda route: route.fulfill(**told))
        page.reload()
        page.wait_for_selector("[role=alert]:not(:has(a))")


def test_a_console_whose_sign_in_ended_leads_to_the_form(home: Any, visit: Any) -> None:
    page = visit(f"{home.url}/page/console.html?vm=web")
    page.wait_for_selector("text=Your token")
    sign_in(page, home)
    page.wait_for_selector(".title >> text=web")


def test_a_paused_vm_has_its_console(home: Any, visit: Any) -> None:
    home.vcl("pause", "web")
    home.until(lambda: home.phase("web") == "Paused")
    with browser.forwarded(home.socket) as url:
        visit(f"{url}/page/console.html?vm=web").wait_for_selector(".badge >> text=Connected")


def test_a_screen_asks_for_its_password(home: Any, visit: Any) -> None:
    """And again when it was wrong."""
    answers: list[bytes] = []

    def draw(socket: Any) -> None:
        def heard(data: bytes) -> None:
            if data.startswith(b"RFB"):
                socket.send(b"\1\2")
            elif data == b"\2":
                socket.send(bytes(16))
            else:
                answers.append(data)
                socket.send(b"\0\0\0\1\0\0\0\5wrong")

        socket.on_message(heard)
        socket.send(b"RFB 003.008\n")

    with browser.forwarded(home.socket) as url:
        page = visit(url)
        refused = {"status": 400, "json": {"reason": "BadRequest"}}
        page.route("**/web/screen", lambda route: route.fulfill(**refused))
        page.route_web_socket("**/web/screen", draw)
        page.add_init_script(OWN)
        page.goto(f"{url}/page/screen.html?vm=web")
        for word in ("secret", "other"):
            page.fill("dialog >> [type=password]", word)
            page.keyboard.press("Enter")
            page.wait_for_selector("text=wrong; trying again")
    assert [len(each) for each in answers] == [16, 16]
    assert answers[0] != answers[1]
