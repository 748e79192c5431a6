"""`vcl init` without a node, at a terminal: it asks what it needs, and shows what that means."""

from __future__ import annotations

import shlex
import socket
import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from reconciler.adapters.host.files import is_there
from reconciler.resources.errors import InvalidInput
from reconciler.resources.kinds import valid_name
from vcl.host import here
from vcl.host.init_plan import SQLITE, Asked, is_address, make_plan, name_and_address
from vcl.host.init_steps import found_cluster
from vcl.host.node_config import default
from vcl.host.node_files import Hand, NodeFiles

INTRODUCTION = """\
This makes a cluster, on its first node. Enter takes what is in [brackets]. Nothing is changed before you have
seen what will be; Ctrl-C ends it.
"""


def wanted(asked: Asked, files: NodeFiles) -> bool:
    """Whether there is somebody to ask, and something to be asked."""
    return not asked.nodes and not is_there(files.config) and sys.stdin.isatty() and sys.stderr.isatty()


def guide(asked: Asked, files: NodeFiles) -> Asked | None:
    """With the answers; None when the person does not want it after all. Raises InvalidInput."""
    print(INTRODUCTION, file=sys.stderr)
    name = asked.name or _ask("What is the cluster called?", "vcl", _name_problem)
    this = asked.this or _ask("What is this host called in it?", here.name(), _name_problem)
    address = _ask("By which address do other hosts reach it?", _own_address(), _address_problem)
    nodes = [f"{this}={address}"]
    question = "Another host, as NAME=ADDRESS (Enter: no more):"
    while more := _ask(question, "", _node_problem, empty=True):
        nodes.append(more)
    store, conf = asked.store, asked.conf
    if store is None and len(nodes) == 1 and not _yes("Is there a Ceph for its state?", otherwise=False):
        store = SQLITE
    if store != SQLITE and conf is None:
        conf = _ask("Where is Ceph's configuration?", str(default("store", "conf")), _conf_problem)
    said = replace(asked, name=name, this=this, nodes=tuple(nodes), store=store, conf=conf)
    print("\nThat will be:\n", file=sys.stderr)
    found_cluster(make_plan(said, files), Hand(dry=True))
    words = [
        "vcl",
        "init",
        "--name",
        name,
        "--this",
        this,
        *(word for node in nodes for word in ("--node", node)),
    ]
    words += ["--store", store] if store else []
    words += ["--ceph-conf", conf] if conf else []
    print(f"\nThe same without questions: {shlex.join(words)}\n", file=sys.stderr)
    return said if _yes("Go on?", otherwise=True) else None


def _ask(question: str, usual: str, problem: Callable[[str], str], *, empty: bool = False) -> str:
    """An answer without a problem."""
    while True:
        print(f"{question} {f'[{usual}] ' if usual else ''}", end="", file=sys.stderr, flush=True)
        line = sys.stdin.readline()
        if not line:
            raise InvalidInput("there was no answer; nothing was changed", cure="name the nodes with --node")
        answer = line.strip() or usual
        why = "" if empty and not answer else problem(answer)
        if not why:
            return answer
        print(f"  {why}", file=sys.stderr)


def _yes(question: str, *, otherwise: bool) -> bool:
    words = {"y": True, "yes": True, "n": False, "no": False}

    def problem(word: str) -> str:
        return "" if word.lower() in words else "yes or no, please"

    return words[_ask(question, "yes" if otherwise else "no", problem).lower()]


def _name_problem(name: str) -> str:
    return "" if valid_name(name) else "letters, digits, '-' and '.', please"


def _address_problem(address: str) -> str:
    if not is_address(address):
        return "an address such as 10.0.0.1, please"
    return here.address_problem(address)


def _node_problem(node: str) -> str:
    return "" if name_and_address(node) else "a name and an address, please, such as r2=10.0.0.2"


def _conf_problem(path: str) -> str:
    return "" if Path(path).is_file() else "it is not there: copy it from a host of the Ceph cluster"


def _own_address() -> str:
    """As far as the host's own name leads to one that others can have."""
    try:
        found = socket.gethostbyname(socket.gethostname())
    except OSError:
        return ""
    return "" if found.startswith("127.") else found
