"""What a person sees in the browser while a host dies: real Ceph, libvirt and QEMU behind the page."""

from __future__ import annotations

import re
import sys
from typing import Any

import pytest

pytestmark = [pytest.mark.ceph, pytest.mark.libvirt, pytest.mark.slow]
forwarded = sys.modules["vcl_lab_browser"].forwarded


def test_a_vm_returns_before_ones_eyes_and_one_types_into_it(proof: Any, visit: Any) -> None:
    """The page is never loaded again: it comes by a forwarded socket, as of `ssh -L`."""
    worker, *_ = proof.workers()
    proof.run("shown", worker, linux=True)
    before = proof.last("shown")
    with forwarded(proof.nodes[proof.master()].socket) as address:
        page = visit(f"{address}/#/vm/shown")
        page.wait_for_selector(f".title:has-text('Running') >> text={worker}")
        page.wait_for_selector("figure:has-text('CPU') >> text=/[0-9]+ %/")
        proof.fault.power_cut(worker)
        page.wait_for_selector(f".title:has-text('Running'):not(:has-text('on {worker}'))")
        proof.restarts("shown", before)
        with page.expect_popup() as opened:
            page.click("text=Console")
        opened.value.wait_for_selector(".xterm-rows >> text=/tick [0-9]+/")
        with page.expect_popup() as opened:
            page.click("text=Screen")
        opened.value.wait_for_selector("#head:has-text('Connected')")
        canvas = opened.value.wait_for_selector("#far canvas")
        assert re.fullmatch(r"\d+", canvas.get_attribute("width") or "")
    proof.fault.power_on(worker)
    proof.retire("shown")
