"""Pacemaker's CIB as VMs and constraints. fixtures/cib.xml has a template, a group, a stonith device and a
constraint of each kind. What sets, patterns and an opt-in cluster mean is as `crm_simulate` 2.1.5 has it."""

from __future__ import annotations

from pathlib import Path

import pytest

from reconciler.domainxml.adopting.adopt import Places
from reconciler.importing.manifest import Found, Manifest
from reconciler.importing.pacemaker.cib import parse_cib, score, seconds
from reconciler.importing.pacemaker.convert import convert
from reconciler.resources.errors import InvalidInput
from reconciler.resources.kinds import Kind

CIB = (Path(__file__).parent / "fixtures" / "cib.xml").read_text()
DOMAIN = """\
<domain type='kvm'><name>{0}</name><memory unit='MiB'>512</memory><os><type>hvm</type></os><devices>
<disk type='network'><source protocol='rbd' name='vms/{0}'/><target dev='vda' bus='virtio'/></disk>
</devices></domain>"""
DOMAINS = {f"/etc/libvirt/qemu/{name}.xml": DOMAIN.format(name) for name in ("mail", "db", "web")}


def imported(text: str = CIB, *, kept: bool = False) -> Found:
    return convert(parse_cib(text, "cib.xml"), DOMAINS, Places(), kept=kept)


def by_name(found: Found) -> dict[str, Manifest]:
    return {each.name: each for each in found.manifests}


def constrained(*constraints: str, properties: str = "") -> Found:
    """The same cluster with other constraints."""
    head, _, rest = CIB.partition("<constraints>")
    text = f"{head}<constraints>{''.join(constraints)}</constraints>{rest.partition('</constraints>')[2]}"
    return imported(text.replace('<nvpair id="o1"', f'{properties}<nvpair id="o1"'))


def rules_of(found: Found) -> dict[str, tuple[str, ...]]:
    """Type, VMs and named nodes of each constraint but that of the group."""
    rules = [each for each in found.manifests if each.kind is Kind.PLACEMENT_CONSTRAINT]
    assert len({each.name for each in rules}) == len(rules)
    return {
        each.name: (
            each.spec["type"],
            *each.spec["vms"]["names"],
            *each.spec.get("nodes", {}).get("names", ()),
        )
        for each in rules
        if each.name != "shop"
    }


def left_out(found: Found) -> list[str]:
    return [note.split()[1] for note in found.notes if " is left out" in note]


def a_set(*ids: str, said: str = "") -> str:
    refs = "".join(f"<resource_ref id='{id}'/>" for id in ids)
    return f"<resource_set id='set-{ids[0]}' {said}>{refs}</resource_set>"


def a_rule(score: str, attribute: str, value: str, said: str = "") -> str:
    expression = f"<expression id='e' attribute='{attribute}' operation='eq' value='{value}' {said}/>"
    return f"<rule id='r' score='{score}'>{expression}</rule>"


def test_a_resource_is_its_domain_with_what_template_and_meta_attributes_say() -> None:
    found = by_name(imported())
    assert found["vms"].spec == {"type": "rbd", "rbd": {"pool": "vms"}}
    db, web = found["db"].spec, found["web"].spec
    assert db["disks"] == [{"name": "vda", "pool": "vms", "image": "db"}]
    assert (db["priority"], db["terminationGracePeriodSeconds"]) == (10, 180)
    assert "evictionStrategy" not in db  # allow-migrate, by its template
    assert web["evictionStrategy"] == "Stop"


def test_what_was_stopped_stays_off_and_the_rest_runs_only_when_asked() -> None:
    assert {by_name(imported())[name].spec["runStrategy"] for name in ("mail", "db", "web")} == {"Manual"}
    kept = by_name(imported(kept=True))
    assert "runStrategy" not in kept["mail"].spec
    assert kept["web"].spec["runStrategy"] == "Manual"


def test_constraints_keep_vms_together_apart_and_where_they_were() -> None:
    found = by_name(imported())
    assert found["shop"].spec == {"type": "Affinity", "vms": {"names": ["db", "web"]}}
    assert found["apart"].spec == {"type": "AntiAffinity", "vms": {"names": ["mail", "db"]}}
    assert found["shop-not-n3"].spec == {
        "type": "NodeAntiAffinity",
        "vms": {"names": ["db", "web"]},
        "nodes": {"names": ["n3"]},
    }
    assert (found["mail-on-n1"].spec["enforcement"], found["mail-on-n1"].spec["weight"]) == ("Preferred", 100)
    assert (found["mail"].spec["startAfter"], found["web"].spec["startAfter"]) == (["db"], ["db"])


def test_a_rule_that_says_where_not_to_run_is_turned_round() -> None:
    rule = (
        "<rsc_location id='{0}' rsc='vm-mail'><rule id='r{0}' score='-INFINITY'>"
        "<expression id='e{0}' attribute='{1}' operation='{2}' value='{3}'/></rule></rsc_location>"
    )
    found = by_name(
        constrained(rule.format("a", "#uname", "ne", "n1"), rule.format("b", "site", "eq", "east"))
    )
    assert found["a"].spec["type"] == "NodeAffinity"
    assert found["a"].spec["nodes"] == {"names": ["n1"]}
    assert found["b"].spec["type"] == "NodeAntiAffinity"
    assert found["b"].spec["nodes"]["matchExpressions"] == [
        {"key": "site", "operator": "In", "values": ["east"]}
    ]


@pytest.mark.parametrize("no", ["false", "False", "no", "off", "n", "0"])
def test_an_opt_in_cluster_allows_only_the_nodes_that_it_names(no: str) -> None:
    found = constrained(
        "<rsc_location id='a' rsc='vm-mail' node='n1' score='0'/>",
        "<rsc_location id='b' rsc='vm-mail' node='n2' score='50'/>",
        "<rsc_location id='again' rsc='vm-mail' node='n2' score='0'/>",
        f"<rsc_location id='c' rsc='vm-mail'>{a_rule('0', '#uname', 'n3')}</rsc_location>",
        properties=f"<nvpair id='s' name='symmetric-cluster' value='{no}'/>",
    )
    only, nodes = by_name(found)["mail-nodes"].spec, ["n1", "n2", "n3"]
    assert only == {"type": "NodeAffinity", "vms": {"names": ["mail"]}, "nodes": {"names": nodes}}


def test_where_an_opt_in_cluster_has_no_list_of_nodes_for_a_vm_that_is_told() -> None:
    found = constrained(
        "<rsc_location id='a' rsc='vm-mail' node='n1' score='0'/>",
        f"<rsc_location id='b' rsc='vm-mail'>{a_rule('0', 'site', 'east')}</rsc_location>",
        "<rsc_location id='c' rsc='vm-db' node='n1' score='0'/>",
        properties="<nvpair id='s' name='symmetric-cluster' value='false'/>",
    )
    assert rules_of(found) == {"db-nodes": ("NodeAffinity", "db", "n1")}
    assert [note.split()[0] for note in found.notes if "opt-in" in note] == ["mail", "web"]


@pytest.mark.parametrize(("value", "told"), [("off", False), ("False", False), ("yes", True)])
def test_a_setting_of_the_cluster_is_told_only_when_it_is_not_as_usual(value: str, told: bool) -> None:
    found = constrained(properties=f"<nvpair id='m' name='maintenance-mode' value='{value}'/>")
    assert any(note.startswith(f"maintenance-mode={value}:") for note in found.notes) == told


def test_what_stays_away_from_a_group_does_not_tear_the_group_apart() -> None:
    found = constrained("<rsc_colocation id='x' rsc='vm-mail' with-rsc='shop' score='-INFINITY'/>")
    assert rules_of(found) == {"x": ("AntiAffinity", "mail", "db"), "x-2": ("AntiAffinity", "mail", "web")}


@pytest.mark.parametrize(
    ("said", "sets", "meant"),
    [
        ("score='INFINITY'", a_set("vm-mail", "vm-db"), "Affinity"),
        ("score='INFINITY'", a_set("vm-mail", said="sequential='false'") + a_set("vm-db"), "Affinity"),
        ("score='-INFINITY'", a_set("vm-mail", "vm-db"), "AntiAffinity"),
        ("", a_set("vm-mail", "vm-db", said="score='-INFINITY'"), "AntiAffinity"),
        ("score='INFINITY'", a_set("vm-mail", "vm-db", said="score='-INFINITY'"), "AntiAffinity"),
        ("", a_set("vm-mail", "vm-db"), ""),
        ("score='-INFINITY'", a_set("vm-mail", "vm-db", said="sequential='false'"), ""),
        ("score='INFINITY'", a_set("vm-mail", "vm-db", said="sequential='0'"), ""),
        ("score='-INFINITY'", a_set("vm-db", "vm-web", said="sequential='false'") + a_set("vm-mail"), "told"),
        ("score='INFINITY'", a_set("vm-db", "vm-web", said="score='-5'") + a_set("vm-mail"), "told"),
    ],
)
def test_a_colocation_of_sets_means_what_it_meant_or_is_told(said: str, sets: str, meant: str) -> None:
    found = constrained(f"<rsc_colocation id='x' {said}>{sets}</rsc_colocation>")
    assert rules_of(found) == ({"x": (meant, "mail", "db")} if meant.endswith("Affinity") else {})
    assert left_out(found) == (["x"] if meant == "told" else [])


@pytest.mark.parametrize("said", ["action='stop'", "sequential='0'"])
def test_an_order_of_a_set_that_is_no_chain_of_starts_is_told(said: str) -> None:
    found = constrained(f"<rsc_order id='x'>{a_set('vm-db', 'vm-mail', said=said)}</rsc_order>")
    assert "startAfter" not in by_name(found)["mail"].spec
    assert left_out(found) == ["x"]


@pytest.mark.parametrize(
    ("pattern", "vms"),
    [("^vm-", ["mail"]), ("^sh", ["db", "web"]), ("!^vm-", ["db", "web"]), ("^[[:alpha:]]", []), ("(", [])],
)
def test_a_pattern_is_about_groups_and_not_their_members(pattern: str, vms: list[str]) -> None:
    found = constrained(f"<rsc_location id='x' rsc-pattern='{pattern}' node='n1' score='-INFINITY'/>")
    assert rules_of(found) == ({"x": ("NodeAntiAffinity", *vms, "n1")} if vms else {})
    assert left_out(found) == ([] if vms else ["x"])


def test_a_rule_whose_value_is_the_name_of_a_parameter_is_told() -> None:
    rule = a_rule("-INFINITY", "#uname", "home", said="value-source='meta'")
    found = constrained(f"<rsc_location id='x' rsc='vm-mail'>{rule}</rsc_location>")
    assert (rules_of(found), left_out(found)) == ({}, ["x"])


def test_no_two_constraints_get_one_name() -> None:
    long, rules = "l" * 63, a_rule("-INFINITY", "#uname", "n1") + a_rule("-INFINITY", "#uname", "n2")
    found = constrained(
        f"<rsc_location id='x'  rsc='vm-mail'>{rules}</rsc_location>",
        *(f"<rsc_location id='{long}{n}' rsc='vm-db' node='n{n}' score='5'/>" for n in (1, 2)),
    )
    assert list(rules_of(found)) == ["x", "x-2", long, f"{long[:61]}-2"]


def test_no_two_vms_get_one_name() -> None:
    domains = dict(zip(DOMAINS, map(DOMAIN.format, ("a_b", "a-b", "web")), strict=True))
    found = convert(parse_cib(CIB, "cib.xml"), domains, Places(), kept=False)
    assert rules_of(found)["apart"] == ("AntiAffinity", "a-b", "a-b-2")
    assert by_name(found)["a-b-2"].spec["disks"][0]["image"] == "a-b"


def test_meta_attributes_are_read_in_each_spelling() -> None:
    said = 'name="priority" value="INFINITY"/><nvpair id="m" name="is-managed" value="No"'
    text = CIB.replace('name="priority" value="10"', said).replace(
        'migrate" value="true"', 'migrate" value="y"'
    )
    db = by_name(imported(text))["db"]
    assert (db.spec["priority"], db.spec.get("evictionStrategy")) == (1_000_000, None)
    assert "Pacemaker did not manage it; vcl will" in db.remarks


def test_a_constraint_is_carried_over_whole_or_told() -> None:
    found = constrained(
        "<rsc_colocation id='vip-too' rsc='vm-web' with-rsc='vip' score='INFINITY'/>",
        "<rsc_order id='serial' first='vm-db' then='vm-mail' kind='Serialize'/>",
        "<rsc_ticket id='t' rsc='vm-db' ticket='x'/>",
    )
    assert [each.name for each in found.manifests if each.kind is Kind.PLACEMENT_CONSTRAINT] == ["shop"]
    for id in ("vip-too", "serial", "t"):
        assert any(f" {id} " in note for note in found.notes)


def test_a_stonith_device_becomes_the_nodes_fencing_without_its_password() -> None:
    (note,) = [note for note in imported().notes if note.startswith("stonith")]
    assert "Node n1's manifest" in note
    assert 'agent: "fence_ipmilan", ip: "192.0.2.11"' in note
    assert "secret" not in note


@pytest.mark.parametrize("key", ["snmp_priv_passwd", "community", "api_token", "secret_key"])
def test_no_other_secret_of_a_stonith_device_gets_into_the_comments(key: str) -> None:
    text = CIB.replace('name="password" value="secret"', f'name="{key}" value="sesame"')
    (note,) = [note for note in imported(text).notes if note.startswith("stonith")]
    assert f'{key}: "***"' in note
    assert "sesame" not in note


def test_a_file_that_is_cut_off_is_told_with_its_line() -> None:
    with pytest.raises(InvalidInput, match=r"^cib\.xml:7: not well-formed"):
        parse_cib("\n" + "\n".join(CIB.splitlines()[:6]), "cib.xml")


def test_scores_and_times_are_read_as_pacemaker_does() -> None:
    assert [score(text) for text in ("INFINITY", "-INFINITY", "+5", "-7", "x")] == [10**6, -(10**6), 5, -7, 0]
    assert [seconds(text) for text in ("90", "90s", "2min", "1500ms", "PT1M")] == [90, 90, 120, 1.5, 0]
