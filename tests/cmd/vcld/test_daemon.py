"""A real vcld from the outside: what a person, a supervisor and a crash see of it."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import sqlite3
import sys
import uuid
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from urllib.error import URLError
from urllib.request import Request, urlopen

import pytest

from reconciler.adapters.store.sqlite.store import SqliteStore
from reconciler.resources import keys
from reconciler.resources.records import Session, dump, load
from reconciler.resources.transactions import Put, Txn

pytestmark = pytest.mark.slow

cluster = sys.modules["vcl_lab_cluster"]

PATIENCE = (
    "apiVersion: vcl/v1\nkind: Cluster\nmetadata: {name: cluster}\nspec: {deletion: {graceSeconds: 1}}\n"
)


def test_a_file_in_the_directory_becomes_a_running_vm_and_its_removal_stops_it(node) -> None:
    node.start()
    node.save("cluster", PATIENCE)
    path = node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    assert node.guests() == ["web"]
    uid = node.vm("web")["metadata"]["uid"]
    path.unlink()
    node.until(lambda: node.guests() == [])
    assert node.vm("web")["status"]["keptUntil"]
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    assert node.vm("web")["metadata"]["uid"] == uid


def test_a_broken_file_keeps_the_vm_running_and_says_what_is_wrong(node) -> None:
    node.start()
    path = node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    node.save("web", path.read_text().replace("cores: 1", "coers: 1"))
    node.until(lambda: "coers" in node.vm("web")["status"]["message"])
    status = node.vm("web")["status"]
    assert status["phase"] == "Running"
    assert "web.yaml:6" in status["message"]
    assert "did you mean 'cores'?" in json.dumps(status)
    node.save("web")
    node.until(lambda: "coers" not in node.vm("web")["status"].get("message", ""))


def test_one_bad_file_does_not_keep_the_others_from_running(node) -> None:
    node.start()
    node.save("bad", "apiVersion: vcl/v1\nkind: VirtualMachine\nspec: [\n")
    node.save("good")
    node.until(lambda: node.phase("good") == "Running")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGKILL])
def test_guests_outlive_the_daemon_and_the_next_one_takes_them_over(node, number: int) -> None:
    node.start()
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    before = node.vm("web")["status"]
    code = node.end(number)
    assert code == (0 if number != signal.SIGKILL else -signal.SIGKILL)
    assert node.guests() == ["web"]
    node.start()
    node.until(lambda: node.phase("web") == "Running")
    after = node.vm("web")["status"]
    assert after["claim"]["claimed"] == before["claim"]["claimed"]
    assert after["restarts"] == 0
    assert after["startTime"] == before["startTime"]


HANGING = """\
import threading
from reconciler.adapters.store.sqlite.store import SqliteStore
from vcld import daemon, main

async def close(store):
    threading.Event().wait()

daemon.ENDING, SqliteStore.close = 5, close
main.main()
"""


def test_a_daemon_that_hangs_at_its_end_is_killed_and_its_log_says_where(node) -> None:
    node.program = [sys.executable, "-c", HANGING]
    node.start()
    assert node.end() == -signal.SIGALRM
    assert 'File "<string>", line 6 in close' in node.log()


def test_a_daemon_that_crashes_in_a_library_says_where(node) -> None:
    node.start()
    assert node.end(signal.SIGSEGV) == -signal.SIGSEGV
    assert "Fatal Python error: Segmentation fault" in node.log()


def test_a_second_daemon_on_the_same_node_is_refused_by_name(node) -> None:
    node.start()
    first = node.process
    node.process = None
    node.start(wait=False)
    assert node.process is not None
    assert node.process.wait(20) == 1
    node.process = first
    assert f"error: vcld runs already on this node (process {first.pid}" in node.log()
    assert node.vcl("get", "vms").returncode == 0


def test_a_socket_left_by_a_killed_daemon_is_no_obstacle(node) -> None:
    node.start()
    node.end(signal.SIGKILL)
    assert node.socket.exists()
    node.start()
    assert node.vcl("get", "vms").returncode == 0


def test_a_wrong_configuration_is_refused_with_every_problem(node) -> None:
    node.configure()
    node.config.write_text("nodee: r1\nlog: {level: loud}\n")
    node.configure = lambda: None
    node.start(wait=False)
    assert node.process is not None
    assert node.process.wait(20) == 1
    node.process = None
    log = node.log()
    assert "vcld.yaml:1:1: nodee: unknown field; did you mean 'node'?" in log
    assert "vcld.yaml:2:14: log.level" in log
    assert "Traceback" not in log


def test_an_unknown_controller_names_the_known_ones(node) -> None:
    node.options = {"dumy": {}}
    node.start(wait=False)
    assert node.process is not None
    assert node.process.wait(20) == 1
    node.process = None
    assert "dummy" in node.log()


def test_a_store_that_was_restored_from_a_backup_freezes_the_node(node, tmp_path: Path) -> None:
    node.start()
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    node.end()
    state = node.root / "state"
    backup = tmp_path / "backup.db"
    shutil.copy(state / "store.db", backup)
    node.start()
    node.save("web2")
    node.until(lambda: node.phase("web2") == "Running")
    node.until(lambda: json.loads((state / "seen.json").read_text())["revision"] > 0)
    node.end()
    for leftover in state.glob("store.db*"):
        leftover.unlink()
    shutil.copy(backup, state / "store.db")
    node.start()
    status = json.loads(node.vcl("cluster", "status", "-o", "json").stdout)
    assert "older" in status["frozen"]
    refused = node.vcl("stop", "web")
    assert refused.returncode == 1
    assert "nothing is started or stopped" in refused.stderr
    assert sorted(node.guests()) == ["web", "web2"]
    node.end()
    runs = incarnations(state)
    node.start("--accept-store")
    node.until(lambda: node.phase("web") == node.phase("web2") == "Running")
    assert json.loads(node.vcl("cluster", "status", "-o", "json").stdout)["frozen"] == ""
    assert incarnations(state) == runs


async def test_a_store_is_accepted_once_and_not_again_by_a_daemon_that_begins_anew(node) -> None:
    node.start("--accept-store")
    log = node.root / "log"
    node.until(lambda: "the store was accepted" in log.read_text())
    store, key = await SqliteStore.open(node.root / "state/store.db"), keys.session("r1")
    session = load(Session, (await store.get([key]))[key].value)
    fenced = dump(replace(session, session=session.session + 1))
    await store.txn(Txn(id=str(uuid.uuid4()), puts=(Put(key=key, value=fenced),)))
    await store.close()
    node.until(lambda: log.read_text().count("vcld on node r1, session") == 2)
    assert log.read_text().count("accepting the store: ") == 1


def incarnations(state: Path) -> list[str]:
    """Of all guests on the node: each has another one after every start."""
    return sorted(json.loads(file.read_text())["incarnation"] for file in (state / "dummy").rglob("*.json"))


def test_guests_of_a_lost_store_are_taken_over_by_the_one_that_is_made_anew(node) -> None:
    node.start()
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    state = node.root / "state"
    node.until(lambda: (state / "seen.json").exists())
    node.end()
    runs = incarnations(state)
    for leftover in state.glob("store.db*"):
        leftover.unlink()
    node.start()
    frozen = json.loads(node.vcl("cluster", "status", "-o", "json").stdout)["frozen"]
    assert "belongs to cluster" in frozen
    assert "taken over where they run" in frozen
    node.end()
    node.start("--accept-store")
    node.until(lambda: "the store was accepted" in node.log())
    node.end(signal.SIGINT)  # as the manual says
    node.start()
    node.until(lambda: node.phase("web") == "Running")
    assert incarnations(state) == runs


def test_a_node_that_has_lost_its_store_shuts_its_guests_down_before_a_new_one_is_accepted(node):
    node.start()
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    node.end()
    for leftover in (node.root / "state").glob("store.db*"):
        leftover.unlink()
    node.start()
    assert node.guests()
    done = node.vcl("cluster", "shutdown", "--yes")
    assert done.returncode == 0, done.stderr
    node.until(lambda: not node.guests())


def test_a_stopped_vm_stays_stopped_over_a_restart_of_the_daemon(node) -> None:
    node.start()
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    assert node.vcl("stop", "web", "--wait").returncode == 0
    node.end()
    node.start()
    assert node.phase("web") == "Stopped"
    assert node.guests() == []
    assert node.vcl("start", "web", "--wait").returncode == 0
    assert node.guests() == ["web"]


def test_the_status_tree_shows_each_object_as_yaml(node) -> None:
    node.start()
    node.save("web")
    path = node.root / "state" / "status" / "virtualmachines" / "web.yaml"
    node.until(lambda: path.exists() and "phase: Running" in path.read_text())


def test_a_directory_that_vanishes_deletes_nothing_and_is_taken_up_again(node) -> None:
    node.start()
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    aside = node.root / "aside"
    node.manifests.rename(aside)
    status = node.root / "state"
    node.until(lambda: json.loads(node.vcl("cluster", "status", "-o", "json").stdout)["manifests"]["problem"])
    assert node.phase("web") == "Running"
    assert status.exists()
    aside.rename(node.manifests)
    node.until(
        lambda: not json.loads(node.vcl("cluster", "status", "-o", "json").stdout)["manifests"]["problem"]
    )
    node.save("web2")
    node.until(lambda: node.phase("web2") == "Running")
    assert node.phase("web") == "Running"


def test_many_files_deleted_at_once_are_held_until_a_person_confirms(node) -> None:
    node.start()
    paths = [node.save(f"vm{number}") for number in range(8)]
    node.until(lambda: len(node.guests()) == 8)
    for path in paths:
        path.unlink()
    node.until(lambda: json.loads(node.vcl("cluster", "status", "-o", "json").stdout).get("heldDeletions"))
    assert len(node.guests()) == 8
    held = json.loads(node.vcl("cluster", "status", "-o", "json").stdout)["heldDeletions"]
    assert node.vcl("confirm", held["id"], "--yes").returncode == 0
    node.until(lambda: node.guests() == [])


def test_a_damaged_store_is_refused_in_words(node) -> None:
    node.start()
    node.end()
    store = node.root / "state" / "store.db"
    for leftover in store.parent.glob("store.db-*"):
        leftover.unlink()
    store.write_bytes(b"this is no database" * 100)
    node.start(wait=False)
    assert node.process is not None
    assert node.process.wait(30) == 1
    node.process = None
    assert "error: " in node.log()
    with closing(sqlite3.connect(store)) as connection, pytest.raises(sqlite3.DatabaseError):
        connection.execute("select 1 from sqlite_master")


def test_the_metrics_tell_of_the_cluster(node) -> None:
    node.start()
    samples = {
        "vcl_master 1",
        'vcl_nodes{standing="Ready"} 1',
        "vcl_quorum_nodes_needed 1",
        'vcl_node_ready{node="r1"} 1',
        'vcl_node_loss_unplaced_vms{node="r1"} 0',
    }
    # Whole lines: a metric's HELP may begin with a value.
    node.until(lambda: samples <= set(node.metrics().splitlines()))
    assert re.search(r"^vcl_epoch [1-9]$", node.metrics(), re.MULTILINE)


def test_prometheus_reads_them_at_a_port_once_there_is_a_token(node, tmp_path: Path) -> None:
    port = node.free_port()
    token = tmp_path / "token"
    node.settings = {"metrics": {"bind": "127.0.0.1", "port": port, "tokenFile": str(token)}}
    node.start()
    node.until(lambda: "the token for metrics does not exist" in node.vcl("cluster", "status").stdout)
    assert "the token for metrics does not exist; make one with" in node.log()
    token.touch(0o600)
    token.write_text("0123456789abcdef")

    def read() -> str:
        request = Request(f"http://127.0.0.1:{port}/metrics")
        request.add_header("Authorization", "Bearer 0123456789abcdef")
        try:
            with urlopen(request, timeout=10) as answer:
                return str(answer.read().decode())
        except URLError:
            return ""

    node.until(lambda: "vcl_master 1" in read().splitlines())


def test_while_its_store_cannot_be_reached_the_daemon_says_so_and_ends_when_told(
    node, tmp_path: Path
) -> None:
    conf = tmp_path / "ceph.conf"
    conf.write_text("[global]\nmon host = 127.0.0.1:1\nkeyring = /dev/null\n")
    node.settings = {"store": {"type": "rados", "conf": str(conf)}}
    node.start(wait=False)
    node.until(lambda: "vcld waits for its store" in node.vcl("get", "vms").stderr)
    answer = node.vcl("cluster", "status")
    assert answer.returncode == 1
    assert "guests run on meanwhile" in answer.stderr
    assert node.end() == 0
    assert not node.socket.exists()


@pytest.mark.usefixtures("without_ceph")
def test_a_store_in_ceph_without_its_binding_is_told_with_the_cure(node) -> None:
    node.settings = {"store": {"type": "rados"}}
    node.start(wait=False)
    assert node.process.wait(30) == 1
    node.process = None
    assert "rados, cannot be loaded: librados.so is not there; install python3-rados" in node.log()


@pytest.mark.usefixtures("without_ceph")
def test_a_host_that_has_lost_the_binding_can_still_end_its_guests(node) -> None:
    node.start()
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    node.end()
    node.settings = {"store": {"type": "rados"}}
    node.start("--shut-down", "20", wait=False)
    assert node.process.wait(60) == 0, node.log()
    node.process = None
    assert node.guests() == []


def test_a_crash_leaves_pythons_own_traceback_which_shows_no_variables(node) -> None:
    node.program = [sys.executable, "-c", "import vcld.main as m; m.Daemon = None; m.main()"]
    node.start(wait=False)
    assert node.process.wait(30) == 1
    node.process = None
    assert "Traceback (most recent call last):\n  File " in node.log()
    with pytest.raises(cluster.LabFailed, match="tells of a bug"):  # as it would at the end of any test
        cluster.no_traceback(node.root / "log")
    (node.root / "log").unlink()


def test_libraries_are_not_taken_apart_under_their_threads_at_the_end(node) -> None:
    """librados crashes of that now and then, while it dials. This library always does."""
    fragile = "import ctypes; c = ctypes.CDLL(None); c.__cxa_atexit(c.abort, None, None)"
    node.program = [sys.executable, "-c", f"{fragile}; from vcld.main import main; main()"]
    node.start()
    assert node.end() == 0


def test_closed_streams_hinder_nothing_and_no_file_of_the_daemon_takes_their_place(node) -> None:
    """What libvirt and Ceph write to them would be in that file."""
    node.program = ["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh", *node.program]
    node.start()
    assert [os.readlink(f"/proc/{node.process.pid}/fd/{number}") for number in range(3)] == [os.devnull] * 3
    assert node.end() == 0


def test_one_node_alone_shows_its_cluster_and_what_does_not_agree(node) -> None:
    node.start()
    node.save("web")
    node.until(lambda: node.phase("web") == "Running")
    status = node.vcl("cluster", "status").stdout
    assert "Master:            r1, epoch 1\n" in status
    assert "Quorum:            this is the only node\n" in status
    assert "Virtual machines:  1: 1 Running\n" in status
    node.until(lambda: node.told("cluster", "placement")["vms"][0]["state"] == "OK")
    shown = node.told("cluster", "placement")
    assert shown["vms"][0]["local"] == "Running"
    assert (shown["nodes"][0]["used"], shown["nodes"][0]["vms"]) == ({"cpu": 1.0, "memory": 64 * 2**20}, 1)
    wide = node.vcl("get", "nodes", "-o", "wide").stdout.splitlines()
    assert wide[0].split()[:6] == ["NAME", "STATUS", "ROLES", "RANK", "AGE", "VERSION"]
    assert wide[1].split()[:4] == ["r1", "Ready", "master", "0"]
    assert " 1/1024 " in wide[1]


def test_names_of_files_are_utf8_in_every_locale(node, monkeypatch) -> None:
    with monkeypatch.context() as host:
        for name, value in {"LC_ALL": "C", "PYTHONUTF8": "0"}.items():  # the one that every host has
            host.setenv(name, value)
        node.start()
    node.save("web").rename(node.manifests / "größe.yaml")
    node.until(lambda: "größe.yaml, line 1" in node.vcl("describe", "vm", "web").stdout)
    assert node.end() == 0
