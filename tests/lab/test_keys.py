"""Guests need a key for Ceph, which libvirt keeps in its memory: in virtsecretd, where there is one."""

from __future__ import annotations

from pathlib import Path

import pytest

pytestmark = [pytest.mark.ceph, pytest.mark.libvirt, pytest.mark.slow]


def test_a_vm_starts_after_the_daemon_that_had_its_key_was_restarted(proof):
    node = proof.nodes["r2"]
    proof.run("before", "r2")
    told = len(node.host.log("vcld").read_text())
    proof.fault.kill("r2", "virtsecretd" if node.host.daemon("virtsecretd") else "libvirtd")
    proof.fault.start("r2", "libvirtd")
    proof.settle()
    proof.run("after", "r2")
    said = node.host.log("vcld").read_text()[told:].splitlines()
    assert not [line for line in said if "vm after" in line and "the key" in line]
    assert len(proof.boots("before")) == 1
    proof.retire("before", "after")


@pytest.fixture
def forget_keys(proof, tmp_path):
    """From then on the libvirt of r2 keeps no keys: without virtsecretd, or without that driver."""
    node = proof.nodes["r2"]

    def forget():
        if node.host.daemon("virtsecretd"):
            proof.fault.kill("r2", "virtsecretd")
            return
        maps = Path(f"/proc/{node.host.daemon('libvirtd').pid}/maps").read_text()
        driver = Path(next(word for word in maps.split() if word.endswith("libvirt_driver_qemu.so")))
        (tmp_path / driver.name).symlink_to(driver)
        proof.fault.kill("r2", "libvirtd")
        node.host.spawn("libvirtd", "libvirtd", "--listen", env={"LIBVIRT_DRIVER_DIR": str(tmp_path)})
        proof.until(lambda: node.host.run("virsh", "list", check=False).returncode == 0, "libvirtd answers")

    yield forget
    proof.fault.kill("r2", "libvirtd")
    proof.fault.start("r2", "libvirtd")


def test_a_vm_runs_elsewhere_when_its_libvirt_keeps_no_keys_and_people_are_told_why(proof, forget_keys):
    node = proof.nodes["r2"]
    proof.run("web", "r2")
    before = proof.last("web")
    forget_keys()
    # libvirtd answers before it has taken its guests back; till then virsh ends one, and says that it failed.
    proof.until(lambda: node.virsh("domcontrol", "web").strip() == "ok", "libvirtd has its guest back")
    assert proof.count("web")["web"].number == before.number
    node.virsh("destroy", "web")
    proof.restarts("web", before)
    assert "LibvirtDaemonMissing" in node.vcl("describe", "vm", "web").stdout
    assert "VMs with disks in Ceph will not start" in node.vcl("doctor", check=False).stdout

    proof.run("db", "r1")
    moved = node.vcl("migrate", "db", "--to", "r2", "--wait", check=False)
    assert "cannot give libvirt the key for Ceph" in moved.stderr
    assert proof.homes("db") == ["r1"]
    proof.retire("web", "db")
