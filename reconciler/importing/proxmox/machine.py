"""The machine itself: chipset, CPUs, memory, clock, firmware, and what Windows wants to know of its
hypervisor."""

from __future__ import annotations

import base64
import re

from reconciler.domainxml.elements import add, ensure, section
from reconciler.importing.proxmox.config import on, options
from reconciler.importing.proxmox.draft import Draft

_GENERIC = re.compile(r"(kvm|qemu)(32|64)|max|x86-64-v[0-9].*|custom-.*")
"""Models of which the guest needs no more than that they are there: the node's own has it all."""
_ENLIGHTENED = ("relaxed", "vapic", "vpindex", "runtime", "synic", "stimer", "reset", "ipi")


def put_machine(draft: Draft) -> None:
    """Everything but devices."""
    _processor(draft)
    _memory(draft)
    _board(draft)
    _features(draft)
    _clock(draft)
    _identity(draft)


def _number(draft: Draft, key: str, default: int) -> int:
    text = draft.take(key, str(default))
    if not text.isdecimal():
        raise draft.config.wrong(key, f"'{text}' is no whole number", "correct it")
    return int(text)


def _processor(draft: Draft) -> None:
    sockets, cores = _number(draft, "sockets", 1), _number(draft, "cores", 1)
    most = sockets * cores
    given = _number(draft, "vcpus", most)
    vcpu = add(draft.root, "vcpu", text=str(most))
    if given < most:
        vcpu.attrib["current"] = str(given)
    cpu = add(draft.root, "cpu")
    asked = draft.options("cpu", "cputype")
    model = asked.pop("cputype", "kvm64")
    if model == "host":
        cpu.attrib["mode"] = "host-passthrough"
    elif _GENERIC.fullmatch(model):
        cpu.attrib["mode"] = "host-model"
        draft.say(f"cpu: the node's own model (host-model) in place of {model}")
    else:
        cpu.attrib |= {"mode": "custom", "match": "exact"}
        add(cpu, "model", {"fallback": "forbid"}, re.sub(r"-v[0-9]+$", "", model))
    if sockets > 1:
        add(cpu, "topology", {"sockets": str(sockets), "cores": str(cores), "threads": "1"})
    for flag in filter(None, asked.pop("flags", "").split(";")):
        if flag[0] == "-" or cpu.get("mode") == "custom":
            policy = "disable" if flag[0] == "-" else "require"
            add(cpu, "feature", {"policy": policy, "name": flag.lstrip("+-")})
    if on(asked.pop("hidden", "")):
        add(ensure(section(draft.root, "features"), "kvm"), "hidden", {"state": "on"})
    draft.say_left("cpu", asked)


def _memory(draft: Draft) -> None:
    text = draft.options("memory", "current").get("current", "512")
    if not text.isdecimal():
        raise draft.config.wrong("memory", f"'{text}' is no number of MiB", "correct it")
    add(draft.root, "memory", {"unit": "MiB"}, text)
    if draft.config.values.get("balloon", "0") not in ("0", text):
        draft.say(f"balloon: the guest always has its whole memory, {text} MiB")
    if not on(draft.left.get("numa", "0")):
        draft.take("numa")


def _board(draft: Draft) -> None:
    """The version of the machine type is QEMU's; what Proxmox adds to it (+pve1, .pxe) is not known here."""
    asked = draft.options("machine", "type")
    machine = re.sub(r"(\+pve[0-9]+)?(\.pxe)?$", "", asked.pop("type", "pc"))
    os = add(draft.root, "os")
    add(os, "type", {"arch": "x86_64", "machine": machine}, "hvm")
    draft.say_left("machine", asked)
    if draft.left.get("arch", "x86_64") == "x86_64":
        draft.take("arch")
    else:
        raise draft.config.wrong(
            "arch", "vcl's nodes run guests of their own kind", "leave this guest where it is"
        )


def _features(draft: Draft) -> None:
    features = section(draft.root, "features")
    if draft.take("acpi", "1") != "0":
        add(features, "acpi")
    add(features, "apic")
    if draft.windows < 6:
        return
    hyperv = add(features, "hyperv", {"mode": "custom"})
    for name in _ENLIGHTENED if draft.windows > 6 else _ENLIGHTENED[1:4]:
        add(hyperv, name, {"state": "on"})
    add(hyperv, "spinlocks", {"state": "on", "retries": "8191"})


def _clock(draft: Draft) -> None:
    """Windows has its hardware clock in local time."""
    local = draft.take("localtime", "1" if draft.windows else "0")
    clock = add(draft.root, "clock", {"offset": "localtime" if on(local) else "utc"})
    add(clock, "timer", {"name": "rtc", "tickpolicy": "catchup"})
    add(clock, "timer", {"name": "hpet", "present": "no"})
    if draft.windows >= 6:
        add(clock, "timer", {"name": "hypervclock", "present": "yes"})
    for name in ("tdf", "ostype"):
        draft.take(name)


def _identity(draft: Draft) -> None:
    """What the firmware tells of the machine. Its UUID is the VM's own, which vcl chooses."""
    given = options(draft.take("smbios1"))
    encoded = on(given.pop("base64", ""))
    if given.pop("uuid", ""):
        draft.say("smbios1: the guest sees another UUID; Windows may want to be activated again")
    if given:
        add(section(draft.root, "os"), "smbios", {"mode": "sysinfo"})
        system = ensure(section(draft.root, "sysinfo"), "system")
        section(draft.root, "sysinfo").attrib["type"] = "smbios"
        for name, value in given.items():
            try:
                text = base64.b64decode(value).decode(errors="replace") if encoded else value
            except ValueError as error:
                raise draft.config.wrong("smbios1", f"'{value}' is no base64", "correct it") from error
            add(system, "entry", {"name": name}, text)
    generation = draft.take("vmgenid")
    if generation not in ("", "0", "1"):
        section(draft.root, "genid").text = generation
