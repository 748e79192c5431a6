"""Pacemaker in vcl's place, for failover.py: the same machines, Ceph, libvirt and domain.

Corosync and Pacemaker have their own timers. Their fence agent does nothing and succeeds at once, which no
real one does. On Debian: apt-get install pacemaker pacemaker-cli-utils corosync resource-agents
"""

from __future__ import annotations

import re
import shutil
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

PROGRAMS = ("corosync", "pacemakerd", "crm_mon", "/usr/lib/ocf/resource.d/heartbeat/VirtualDomain")
OWN = ("/dev/shm", "/var/lib/corosync", "/var/lib/pacemaker/cib", "/var/lib/pacemaker/pengine")
"""Empty at each boot of a machine, and seen by no other one."""
COROSYNC = """\
totem {{
  version: 2
  cluster_name: lab
}}
quorum {{
  provider: corosync_votequorum
}}
nodelist {{
{nodes}}}
"""
NODE = "  node {{\n    name: {name}\n    nodeid: {number}\n    ring0_addr: {ip}\n  }}\n"
RESOURCES = """\
<resources>
  <primitive id="fence" class="stonith" type="fence_at_once">
    <instance_attributes id="f"><nvpair id="f1" name="pcmk_host_list" value="{hosts}"/></instance_attributes>
  </primitive>
  <primitive id="vm" class="ocf" provider="heartbeat" type="VirtualDomain">
    <instance_attributes id="v">
      <nvpair id="v1" name="config" value="{domain}"/>
      <nvpair id="v2" name="hypervisor" value="qemu:///system"/>
      <nvpair id="v3" name="force_stop" value="true"/>
    </instance_attributes>
  </primitive>
</resources>
"""
AGENT = """\
#!/bin/sh
grep -q action=metadata || exit 0
echo '<resource-agent name="fence_at_once"><actions><action name="reboot"/></actions></resource-agent>'
"""
SECRET = "<secret><uuid>{uuid}</uuid><usage type='ceph'><name>peer</name></usage></secret>"


def missing() -> list[str]:
    """What is not installed."""
    return [name for name in PROGRAMS if not shutil.which(name)]


class Pacemaker:
    """Of a lab in which vcl runs the `vm` on the node `home`."""

    def __init__(self, lab: Any, vm: str, home: str) -> None:
        self._lab = lab
        self._vm = vm
        self._domain = lab.nodes[home].virsh("dumpxml", "--migratable", vm)
        self._files: Path = lab.dir / "peer"

    def take_over(self) -> None:
        """vcl stops the VM and ends; Corosync and Pacemaker start on every node."""
        self._lab.nodes["r1"].vcl("stop", self._vm, "--force", "--wait")
        for node in self._lab.nodes.values():
            node.stop_vcld()
        (self._files / "sbin").mkdir(parents=True)
        (self._files / "sbin/fence_at_once").write_text(AGENT)
        (self._files / "sbin/fence_at_once").chmod(0o755)
        nodes = (
            NODE.format(name=name, number=node.rank + 1, ip=node.host.address.ip)
            for name, node in self._lab.nodes.items()
        )
        (self._files / "corosync.conf").write_text(COROSYNC.format(nodes="".join(nodes)))
        self._give_key()
        for name in self._lab.nodes:
            self.start(name)

    def _give_key(self) -> None:
        """Ceph's, to each libvirt for good, and a domain that names it."""
        domain, uuid = ElementTree.fromstring(self._domain), "00000000-0000-4000-8000-00000000beef"
        auth = next(domain.iter("auth"))
        next(auth.iter("secret")).set("uuid", uuid)
        (self._files / "domain.xml").write_bytes(ElementTree.tostring(domain))
        (self._files / "secret.xml").write_text(SECRET.format(uuid=uuid))
        for node in self._lab.nodes.values():
            keyring = node.host.files / f"etc/ceph/ceph.client.{auth.get('username')}.keyring"
            node.virsh("secret-define", str(self._files / "secret.xml"))
            node.virsh("secret-set-value", uuid, re.findall(r"key = (\S+)", keyring.read_text())[0])
            node.console_log(self._vm).parent.mkdir(parents=True, exist_ok=True)

    def start(self, name: str) -> None:
        """The machine if it is off, and all that runs on it."""
        node = self._lab.nodes[name]
        node.host.power_on()
        self._lab.storage.start_on(name)
        node.start_libvirtd()
        for path in OWN:
            node.host.run("mount", "-t", "tmpfs", "peer", path)
        layers = f"lowerdir={self._files}/sbin:/usr/sbin"
        node.host.run("mount", "-t", "overlay", "-o", layers, "peer", "/usr/sbin")
        node.host.spawn("corosync", "corosync", "-f", "-c", str(self._files / "corosync.conf"))
        node.host.spawn("pacemaker", "pacemakerd", env={"PCMK_logfile": "none", "PCMK_stderr": "1"})

    def master(self) -> str:
        """Its "designated controller"; empty until all nodes are there."""
        told = self._lab.nodes["r1"].host.run("crm_mon", "--output-as=xml", check=False)
        if told.returncode:
            return ""
        nodes = ElementTree.fromstring(told.stdout).findall("nodes/node[@online='true'][@pending='false']")
        leading = [node.attrib["name"] for node in nodes if node.get("is_dc") == "true"]
        return leading[0] if leading and len(nodes) == len(self._lab.nodes) else ""

    def run_on(self, home: str) -> None:
        """Returns when the VM runs there, and Pacemaker has nothing left to do."""
        run = self._lab.nodes["r1"].host.run
        resources = RESOURCES.format(hosts=" ".join(self._lab.nodes), domain=self._files / "domain.xml")
        place = f'<constraints><rsc_location id="home" rsc="vm" node="{home}" score="100"/></constraints>'
        for scope, text in (("resources", resources), ("constraints", place)):
            run("cibadmin", "--replace", "--scope", scope, "--xml-text", text)
        run("crm_resource", "--wait", timeout=120.0)
