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


def test_it_goes_with_a_vm_that_is_renamed_and_starts_on_another_host(proof):
    def folder(node, vm):
        return proof.nodes[node].host.files / TPMS / proof.nodes[node].virsh("domuuid", vm).strip()

    proof.spread({"desk": "r2"}, also="  tpm: true\n  nodeSelector: {node: r2}\n")
    node, before, counted = proof.nodes["r1"], certificate(folder("r2", "desk")), proof.last("desk").last
    text = (node.manifests / "desk.yaml").read_text().replace("desk", "office").replace("r2", "r3")
    node.save("desk.yaml", text.replace("size: 4Mi", "image: desk.data"))
    proof.until(lambda: proof.homes("office") == ["r3"] and not proof.homes("desk"), "it runs renamed")
    assert proof.count("office")["office"].found >= counted
    assert certificate(folder("r3", "office")) == before
    proof.end("office")
    proof.lab.storage.remove("desk.data")
