"""What a TPM remembers, with real libvirt and swtpm."""

import pytest

pytestmark = [pytest.mark.ceph, pytest.mark.libvirt, pytest.mark.slow]

TPMS = "var/lib/libvirt/swtpm"


def certificate(folder):
    """No other TPM has it."""
    content = (folder / "tpm2/tpm2-00.permall").read_bytes()
    return content[content.index(b"swtpm-localca") :][:400]


def test_one_that_the_stores_copy_has_replaced_comes_back_as_the_manual_says(proof):
    node = proof.nodes["r2"]
    proof.spread({"desk": "r2", "other": "r2"}, also="  tpm: true\n  nodeSelector: {node: r2}\n")
    desk, other = (node.host.files / TPMS / node.virsh("domuuid", vm).strip() for vm in ("desk", "other"))
    stored, newer = certificate(desk), certificate(other)
    node.vcl("stop", "desk", "other", "--force", "--wait")
    (other / "tpm2/tpm2-00.permall").replace(desk / "tpm2/tpm2-00.permall")
    node.vcl("start", "desk", "--wait")
    assert certificate(desk) == stored != newer

    node.stop_vcld()
    node.virsh("destroy", "desk")
    desk.rename(desk.with_suffix(".old"))
    min(desk.parent.glob(f"{desk.name}.replaced-*")).rename(desk)
    node.start_vcld()
    proof.until(lambda: "desk" in node.virsh("list", "--name", "--state-running"), "it runs again")
    assert certificate(desk) == newer
    proof.end("desk", "other")
