"""The files of a cloud-init NoCloud seed.

Invariant: the instance id is the VM's uid, so that cloud-init sets a guest up once in its life, however often
it is started or moved.
Source: cloud-init's documentation of the NoCloud data source (files on a volume labelled 'cidata').
"""

from __future__ import annotations

from collections.abc import Mapping

import yaml

from reconciler.resources.domains import StartRequest

SEED_LABEL = "cidata"
"""The volume label that the adapter gives the image made of these files."""
INSTANCE = "instance-id"


def seed_files(request: StartRequest) -> Mapping[str, str]:
    """File name -> text; empty without `cloudInit`. `network-config` only when the user wrote one: without
    it cloud-init asks DHCP on the first interface."""
    cloud = request.spec.cloud_init
    if cloud is None:
        return {}
    known = {INSTANCE: request.uid, "local-hostname": request.name}
    files = {"meta-data": meta_data(cloud.meta_data or "", known), "user-data": cloud.user_data}
    if cloud.network_config is not None:
        files["network-config"] = cloud.network_config
    return files


def meta_data(own: str, known: Mapping[str, str]) -> str:
    """The user's text, after those of these keys that it lacks. One that nothing can stand before (JSON, a
    leading `---`) is left as it is: its guests have cloud-init's own id, and another sets them up anew."""
    has = _read(own) or {}
    text = _written({key: value for key, value in known.items() if key not in has}) + own
    return text if {*(_read(text) or ())} == {*known, *has} else own


def for_another_guest(own: str) -> str:
    """The user's text without an instance id, and such that it gets one. What cannot be read stays."""
    has = _read(own)
    if has is None or meta_data(own, {INSTANCE: "any"}) != own:
        return own
    return _written({key: value for key, value in has.items() if key != INSTANCE})


def _read(text: str) -> dict[str, object] | None:
    """None for what is neither empty nor a mapping: that says nothing to cloud-init."""
    try:
        found = yaml.safe_load(text) or {}
    except yaml.YAMLError, ValueError:
        return None
    return found if isinstance(found, dict) else None


def _written(said: dict[str, object]) -> str:
    return yaml.safe_dump(said, sort_keys=False, allow_unicode=True) if said else ""
