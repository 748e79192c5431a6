"""A host whose locale is not UTF-8, and words on the command line that are no text."""

import os
import pty
import subprocess
import sys

import pytest

NOTE = "Müller, 5 €"
ASK = ("get", "vm", "web", "-o", "jsonpath={.metadata.annotations.note}")
WEB = (
    b"apiVersion: vcl/v1\nkind: VirtualMachine\nmetadata: {name: web}\nspec: {cpu: {cores: 1}, memory: 1Gi}\n"
)
ODD = os.fsdecode(b"gr\xf6")


@pytest.fixture
def noted(api):
    api.objects["virtualmachines", "web"]["metadata"]["annotations"] = {"note": NOTE}
    return api


def test_files_and_pipes_get_utf8_which_apply_reads(command, noted):
    done = command(*ASK, PYTHONIOENCODING="latin-1")
    assert (done.stderr, done.stdout.strip()) == (b"", NOTE.encode())


def test_a_terminal_gets_the_letters_that_it_has(noted):
    ours, theirs = pty.openpty()
    with open(ours, "rb", 0) as screen, open(theirs, "wb") as terminal:
        env = {**os.environ, "VCL_SOCKET": noted.socket, "PYTHONIOENCODING": "latin-1"}
        subprocess.run(
            [sys.executable, "-m", "vcl.main", *ASK], stdout=terminal, env=env, timeout=30, check=True
        )
        assert screen.read(100).strip() == b"M\xfcller, 5 ?"


def test_a_file_is_named_by_the_bytes_of_its_name(command, tmp_path):
    (tmp_path / "100.conf").write_text("name: web\nmemory: 512\n")
    words = ("import", str(tmp_path / "100.conf"), "-o", str(tmp_path / ODD))
    done = command(*words, PYTHONIOENCODING="utf-8:strict")  # as in en_US.UTF-8
    assert (done.returncode, done.stdout) == (0, bytes(tmp_path) + b"/gr\xf6/web.yaml\n")


@pytest.mark.parametrize("verb", ["get vms -l", "annotate vm web", "label vm web"])
def test_a_word_that_is_no_text_is_named(command, api, verb):
    api.files["web.yaml"] = WEB
    done = command(*verb.split(), f"a={ODD}")
    assert done.returncode == 1
    assert done.stderr.startswith(b"error: 'a=gr?' holds bytes that are no text")
    assert not api.requests("POST")
