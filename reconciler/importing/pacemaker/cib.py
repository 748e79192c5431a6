"""The resources of a CIB: each primitive with what its template, its group and the defaults say of it.

Source: Pacemaker Explained, "Resources" and "Reusing Parts of the Configuration" (template, id-ref).
"""

from __future__ import annotations

import re
import xml.etree.ElementTree as ET
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from reconciler.resources.errors import InvalidInput

_SECONDS = {
    "": 1.0,
    "s": 1.0,
    "sec": 1.0,
    "ms": 0.001,
    "msec": 0.001,
    "m": 60.0,
    "min": 60.0,
    "h": 3600.0,
    "hr": 3600.0,
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Primitive:
    """One resource. `agent`: as in ocf:heartbeat:VirtualDomain; `stop`: seconds that it has to stop, 0 when
    nothing is said; `ruled`: it has values that hold only by a rule."""

    id: str
    agent: str
    group: str = ""
    parameters: Mapping[str, str] = field(default_factory=dict)
    meta: Mapping[str, str] = field(default_factory=dict)
    utilization: Mapping[str, str] = field(default_factory=dict)
    stop: float = 0.0
    ruled: bool = False

    @property
    def is_vm(self) -> bool:
        return self.agent.endswith(":VirtualDomain")


@dataclass(frozen=True, slots=True, kw_only=True)
class Cib:
    """`groups`: the members of each; `properties`: of the cluster; `constraints`: as they are in the XML."""

    source: str
    resources: Mapping[str, Primitive]
    groups: Mapping[str, tuple[str, ...]]
    constraints: tuple[ET.Element, ...]
    properties: Mapping[str, str]

    @property
    def vms(self) -> tuple[Primitive, ...]:
        return tuple(each for each in self.resources.values() if each.is_vm)


def parse_cib(text: str, source: str) -> Cib:
    """Raises InvalidInput, with the line, for what is not well-formed."""
    if "<!DOCTYPE" in text:
        raise InvalidInput(f"{source}: a document type is not allowed", cure="remove <!DOCTYPE ...>")
    try:
        root = ET.fromstring(text.strip())
    except ET.ParseError as error:
        line = error.position[0] + text[: len(text) - len(text.lstrip())].count("\n")
        raise InvalidInput(
            f"{source}:{line}: not well-formed XML ({error})",
            cure="write the file again: cibadmin -Q > cib.xml",
        ) from error
    ids = {element.attrib["id"]: element for element in root.iter() if "id" in element.attrib}
    resources = root.find("configuration/resources")
    defaults, _ = _pairs(root.find("configuration/rsc_defaults"), "meta_attributes", ids)
    found: dict[str, Primitive] = {}
    groups: dict[str, tuple[str, ...]] = {}
    for element, group in _primitives(resources):
        outer, _ = _pairs(group, "meta_attributes", ids)
        primitive = _primitive(element, "" if group is None else group.get("id", ""), defaults | outer, ids)
        found[primitive.id] = primitive
        if primitive.group:
            groups[primitive.group] = (*groups.get(primitive.group, ()), primitive.id)
    constraints = root.find("configuration/constraints")
    properties, _ = _pairs(root.find("configuration/crm_config"), "cluster_property_set", ids)
    return Cib(
        source=source,
        resources=found,
        groups=groups,
        constraints=() if constraints is None else tuple(constraints),
        properties=properties,
    )


def _primitives(resources: ET.Element | None) -> Iterator[tuple[ET.Element, ET.Element | None]]:
    """Each with the group, clone or bundle that it is in."""
    for element in () if resources is None else resources:
        if element.tag == "primitive":
            yield element, None
        elif element.tag != "template":
            for inner in element.iter("primitive"):
                yield inner, element


def _primitive(
    element: ET.Element, group: str, defaults: Mapping[str, str], ids: Mapping[str, ET.Element]
) -> Primitive:
    template = ids.get(element.get("template", ""))
    layers = [each for each in (template, element) if each is not None]
    values: dict[str, dict[str, str]] = {}
    ruled = False
    for tag in ("instance_attributes", "meta_attributes", "utilization"):
        values[tag] = dict(defaults) if tag == "meta_attributes" else {}
        for layer in layers:
            pairs, by_rule = _pairs(layer, tag, ids)
            values[tag] |= pairs
            ruled = ruled or by_rule
    kind = {name: next((e.get(name, "") for e in reversed(layers) if e.get(name)), "") for name in _AGENT}
    stops = [op.get("timeout", "") for layer in layers for op in layer.iter("op") if op.get("name") == "stop"]
    return Primitive(
        id=element.get("id", ""),
        agent=":".join(filter(None, kind.values())),
        group=group,
        parameters=values["instance_attributes"],
        meta=values["meta_attributes"],
        utilization=values["utilization"],
        stop=seconds(stops[-1]) if stops else 0.0,
        ruled=ruled,
    )


_AGENT = ("class", "provider", "type")


def _pairs(parent: ET.Element | None, tag: str, ids: Mapping[str, ET.Element]) -> tuple[dict[str, str], bool]:
    """The name-value pairs of all sets of a kind, the highest score first; whether any depends on a rule,
    which are left out. Sets and pairs may stand elsewhere (`id-ref`)."""
    found: dict[str, str] = {}
    ruled = False
    sets = [] if parent is None else [ids.get(each.get("id-ref", ""), each) for each in parent.findall(tag)]
    for each in sorted(sets, key=lambda each: -score(each.get("score", "0"))):
        if each.find("rule") is not None:
            ruled = True
            continue
        for pair in each.findall("nvpair"):
            real = ids.get(pair.get("id-ref", ""), pair)
            found.setdefault(pair.get("name") or real.get("name", ""), real.get("value", ""))
    return found, ruled


def score(text: str) -> int:
    """A score of Pacemaker; INFINITY is a million."""
    sign = -1 if text.startswith("-") else 1
    plain = text.lstrip("+-")
    if plain.upper() == "INFINITY":
        return sign * 1_000_000
    return sign * min(int(plain), 1_000_000) if plain.isdecimal() else 0


def flag(values: Mapping[str, str], key: str, *, default: bool) -> bool:
    """A boolean of Pacemaker, in any of its spellings."""
    opposite = ("false", "no", "n", "off", "0") if default else ("true", "yes", "y", "on", "1")
    return default != (values.get(key, "").lower() in opposite)


def seconds(text: str) -> float:
    """A time such as 90, 90s or 2min; 0 for what is none."""
    found = re.fullmatch(r"\s*([0-9]+)\s*([a-z]*)\s*", text)
    return int(found[1]) * _SECONDS.get(found[2], 0.0) if found else 0.0
