"""The files of a cloud-init NoCloud seed.

Invariant: the instance id is the VM's uid, so that cloud-init sets a guest up once in its life, however often
it is started or moved.
Source: cloud-init's documentation of the NoCloud data source (files on a volume labelled 'cidata').
"""

from __future__ import annotations

import re
from collections.abc import Mapping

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
    """The user's text, with these keys added where it lacks them. JSON is left as it is."""
    if own.lstrip().startswith("{"):
        return own
    lines = []
    for key, value in known.items():
        if not re.search(rf"^{key}\s*:", own, re.MULTILINE):
            lines.append(f"{key}: {value}\n")
    return "".join(lines) + own
