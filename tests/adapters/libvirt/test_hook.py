"""The hook for libvirt, called as libvirt calls it. With a real one: tests/lab/test_hook.py."""

from __future__ import annotations

import subprocess
from importlib.resources import files

import pytest

from reconciler.adapters.libvirt.guests.looking.details import marked_arriving, marked_starting
from reconciler.domainxml import metadata
from reconciler.domainxml.parse import parse, serialize

BY_HAND = "<domain type='qemu'><name>web</name><title>of urn:vcl:domain:1</title></domain>"


def of_vcl():
    root = parse(BY_HAND).root
    metadata.put(root, metadata.Ownership(cluster_uid="c", node="r1", uid="u", name="web"))
    return serialize(root)


def hook(step, document):
    command = ["sh", str(files("reconciler.adapters.libvirt") / "hook.sh"), "web", step, "begin", "-"]
    return subprocess.run(command, input=document, capture_output=True, text=True, timeout=30, check=False)


@pytest.mark.parametrize(
    ("mark", "refused"),
    [
        (lambda _: BY_HAND, set()),
        (str, {"prepare", "migrate", "restore"}),
        (lambda document: document.replace('"', "'"), {"prepare", "migrate", "restore"}),
        (marked_starting, {"migrate", "restore"}),
        (marked_arriving, {"restore"}),
    ],
    ids=["not vcl's", "by hand", "other quotes", "started by vcl", "migrated by vcl"],
)
def test_only_vcl_brings_its_guests_to_life_and_nothing_else_is_hindered(mark, refused):
    steps = ("prepare", "start", "started", "migrate", "restore", "reconnect", "attach", "stopped", "release")
    answers = {step: hook(step, mark(of_vcl())) for step in steps}
    assert {step for step, answer in answers.items() if answer.returncode} == refused
    assert {step for step, answer in answers.items() if "'vcl migrate web'" in answer.stderr} == refused
    assert not any(answer.stdout for answer in answers.values()), "libvirt would take it for a definition"
