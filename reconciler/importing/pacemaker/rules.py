"""Pacemaker's constraints as PlacementConstraints and `startAfter`.

Invariant: a constraint is carried over whole or told, never in part: half a rule keeps VMs from running, or
lets two of them share a host that must not.
"""

from __future__ import annotations

import re
import xml.etree.ElementTree as ET
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import combinations, pairwise, product
from typing import Any

from reconciler.importing.manifest import Manifest, free_name
from reconciler.importing.pacemaker.cib import Cib, flag, score
from reconciler.resources.kinds import Kind

_ALWAYS = 1_000_000
_OPPOSITE = {"NodeAffinity": "NodeAntiAffinity", "NodeAntiAffinity": "NodeAffinity"}
_EXPRESSIONS = {"eq": "In", "ne": "In", "defined": "Exists", "not_defined": "Exists"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Rules:
    """`after`: the VMs that each one starts after. `names`: the VM of each resource that is one.
    `allowed`: the nodes that each VM is invited to; None stands for nodes that have no names here."""

    cib: Cib
    names: Mapping[str, str]
    manifests: list[Manifest] = field(default_factory=list)
    after: dict[str, list[str]] = field(default_factory=dict)
    allowed: dict[str, list[str | None]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)

    def add(self, id: str, spec: dict[str, Any], *remarks: str) -> None:
        """A constraint of that id."""
        self.manifests.append(
            Manifest(
                kind=Kind.PLACEMENT_CONSTRAINT,
                name=free_name(id, {each.name for each in self.manifests}),
                spec=spec,
                source=self.cib.source,
                remarks=remarks,
            )
        )

    def leave_out(self, id: str, why: str) -> None:
        self.notes.append(f"constraint {id} is left out: {why}")

    def members(self, ids: Sequence[str]) -> list[str]:
        """Resources with groups as their members."""
        return [each for id in ids for each in self.cib.groups.get(id, (id,))]

    def vms(self, id: str, resources: Sequence[str]) -> list[str]:
        """The VMs that these resources are; none, and a note, when one of them is something else."""
        found = self.members(resources)
        others = [each for each in found if each not in self.names]
        if others:
            self.leave_out(id, f"{', '.join(others)} is no VM here")
        return [] if others else [self.names[each] for each in found]


def translate(cib: Cib, names: Mapping[str, str]) -> Rules:
    """All constraints, and what groups mean."""
    rules = Rules(cib=cib, names=names)
    for group, members in cib.groups.items():
        vms = [names[each] for each in members if each in names]
        if len(vms) > 1:
            rules.add(
                group, {"type": "Affinity", "vms": {"names": vms}}, "a group: together, one after the other"
            )
            _chain(rules, vms)
    for element in cib.constraints:
        match element.tag:
            case "rsc_location":
                _location(rules, element)
            case "rsc_colocation":
                _colocation(rules, element)
            case "rsc_order":
                _order(rules, element)
            case _:
                rules.notes.append(
                    f"{element.tag} {element.get('id', '')} has no equal here, and is left out"
                )
    if not flag(cib.properties, "symmetric-cluster", default=True):
        _opt_in(rules)
    return rules


def _opt_in(rules: Rules) -> None:
    """Each VM runs only where it is invited to."""
    why = "the cluster was opt-in (symmetric-cluster=false)"
    for vm in rules.names.values():
        nodes = list(dict.fromkeys(rules.allowed.get(vm, [None])))
        if None in nodes:
            rules.notes.append(f"{vm} may run on any node: {why}, but has no list of nodes for it")
        else:
            spec = {"type": "NodeAffinity", "vms": {"names": [vm]}, "nodes": {"names": nodes}}
            rules.add(f"{vm}-nodes", spec, f"{why}: only these nodes")


def _resources(element: ET.Element, *attributes: str) -> list[str]:
    """Those of the attributes, or of the sets in it."""
    named = [element.get(name, "") for name in attributes]
    return [name for name in named if name] or [ref.get("id", "") for ref in element.iter("resource_ref")]


def _chain(rules: Rules, vms: Sequence[str]) -> None:
    for first, then in pairwise(vms):
        after = rules.after.setdefault(then, [])
        if first not in after:
            after.append(first)


def _strength(value: int) -> dict[str, Any]:
    """Of an absolute score that is not absolute."""
    return {"enforcement": "Preferred", "weight": max(1, min(100, value))}


def _location(rules: Rules, element: ET.Element) -> None:
    id, pattern = element.get("id", "?"), element.get("rsc-pattern")
    vms = rules.vms(id, _resources(element, "rsc") if pattern is None else _matching(rules, id, pattern))
    if not vms:
        return
    node = element.get("node")
    for part in element.findall("rule") if node is None else [element]:
        nodes, flip = _nodes(part) if node is None else ({"names": [node]}, False)
        value = score(part.get("score", "0"))
        if nodes is None or "score" not in part.attrib:
            rules.leave_out(id, "write its rule as a PlacementConstraint yourself")
            nodes = None
        else:
            _place(rules, id, vms, nodes, value, flip=flip)
        for vm in vms if value >= 0 else ():
            rules.allowed.setdefault(vm, []).extend(
                nodes.get("names", [None]) if nodes and not flip else [None]
            )


def _matching(rules: Rules, id: str, pattern: str) -> list[str]:
    """The VMs of a pattern, which is about groups and not their members; `!` turns it round."""
    if "[:" not in pattern:  # Python has no classes such as [:alpha:]
        with suppress(re.error):
            found, turned = re.compile(pattern.removeprefix("!")).search, pattern.startswith("!")
            return [vm for vm in rules.names if bool(found(rules.cib.resources[vm].group or vm)) != turned]
    rules.leave_out(id, "its pattern cannot be read here; write it as a PlacementConstraint yourself")
    return []


def _nodes(rule: ET.Element) -> tuple[dict[str, Any] | None, bool]:
    """The nodes of a rule with one expression, and whether all others are meant; None for any other rule."""
    expression = rule[0] if len(rule) == 1 else None
    if expression is None or expression.tag != "expression":
        return None, False
    name, value = expression.get("attribute", ""), expression.get("value", "")
    operation = expression.get("operation", "")
    flip = operation in ("ne", "not_defined")
    literal = expression.get("value-source", "literal") == "literal"
    if not literal or operation not in _EXPRESSIONS or (name.startswith("#") and name != "#uname"):
        return None, flip
    if name == "#uname":
        return ({"names": [value]} if value else None), flip
    condition: dict[str, Any] = {"key": name, "operator": _EXPRESSIONS[operation]}
    return {"matchExpressions": [condition | ({"values": [value]} if value else {})]}, flip


def _place(
    rules: Rules, id: str, vms: Sequence[str], nodes: dict[str, Any], value: int, *, flip: bool = False
) -> None:
    """A preference for nodes, or against them. INFINITY for a node is only the strongest wish: the resource
    runs elsewhere when the node is down."""
    if value == 0:
        return
    kind = "NodeAffinity" if value > 0 else "NodeAntiAffinity"
    required = value <= -_ALWAYS
    spec = {"type": _OPPOSITE[kind] if flip else kind, **({} if required else _strength(abs(value)))}
    remarks = [] if "names" in nodes else ["nodes need this label: `vcl label node NAME KEY=VALUE`"]
    if id.startswith(("cli-ban", "cli-prefer")):
        remarks.append("left from a move by hand; delete it unless it is still meant")
    rules.add(id, {**spec, "vms": {"names": list(vms)}, "nodes": nodes}, *remarks)


def _colocation(rules: Rules, element: ET.Element) -> None:
    """A set may have its own score, and binds its members to each other only when it is sequential."""
    id, sets = element.get("id", "?"), element.findall("resource_set")
    given = element.get("score", "0")
    values = {score(each.get("score", given)) for each in sets or [element]}
    if len(sets) > 1 and (values != {score(given)} or score(given) < 0):
        rules.leave_out(id, "write what its sets mean as PlacementConstraints yourself")
        return
    (value,), resources = values, _resources(element, "rsc", "with-rsc")
    vms = rules.vms(id, resources)
    if len(vms) < 2 or value == 0 or (len(sets) == 1 and not _sequential(sets[0])):
        return
    if element.get("node-attribute", "#uname") != "#uname":
        rules.leave_out(id, "it is about groups of nodes; see `type: Spread`")
        return
    spec = {"type": "Affinity" if value > 0 else "AntiAffinity"}
    strength = {} if abs(value) >= _ALWAYS else _strength(abs(value))
    sides = [rules.vms(id, [each]) for each in resources]
    pairs = [list(pair) for one, other in combinations(sides, 2) for pair in product(one, other)]
    for names in pairs if value < 0 and len(vms) > len(sides) else [vms]:  # a group stays together
        rules.add(id, {**spec, **strength, "vms": {"names": names}})


def _sequential(resource_set: ET.Element) -> bool:
    return flag(resource_set.attrib, "sequential", default=True)


def _order(rules: Rules, element: ET.Element) -> None:
    """Sets that start at once (`sequential=false`) are told: a chain would say more than they do."""
    id, sets = element.get("id", "?"), element.findall("resource_set")
    actions = {element.get("first-action", "start"), element.get("then-action", "start")}
    actions |= {each.get("action", "start") for each in sets}
    if not all(map(_sequential, sets)) or actions != {"start"} or element.get("kind") == "Serialize":
        rules.leave_out(id, "write `startAfter` into its VMs yourself")
        return
    _chain(rules, rules.vms(id, _resources(element, "first", "then")))
