"""The command that switches the host off is run, and told of when it fails."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from reconciler.adapters.power import switch
from reconciler.adapters.power.switch import CommandSwitch
from reconciler.resources.errors import VclError


async def test_the_command_is_run(tmp_path: Path) -> None:
    await CommandSwitch(["touch", str(tmp_path / "off")]).off()
    assert (tmp_path / "off").exists()


async def test_what_it_has_begun_in_the_background_goes_on(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(switch, "WITHIN", 2.0)
    later = f"for _ in $(seq 300); do sleep 0.1; [ -e {tmp_path}/time ] && exec touch {tmp_path}/off; done"
    await CommandSwitch(["sh", "-c", f"({later}) &"]).off()
    (tmp_path / "time").touch()
    async with asyncio.timeout(30.0):
        while not (tmp_path / "off").exists():
            await asyncio.sleep(0.02)


@pytest.mark.parametrize(
    ("command", "told"),
    [
        (["/nowhere/shutdown", "-h", "now"], "`/nowhere/shutdown -h now`: "),
        (["sh", "-c", "echo not allowed >&2; exit 3"], "exit status 3: not allowed"),
    ],
)
async def test_one_that_fails_says_how_and_where_it_is_set(command: list[str], told: str) -> None:
    with pytest.raises(VclError) as met:
        await CommandSwitch(command).off()
    assert told in str(met.value)
    assert "power.offCommand" in met.value.cure
