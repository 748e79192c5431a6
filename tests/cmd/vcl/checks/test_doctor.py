"""`vcl doctor` on machines that are ill in one way each."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from vcl.api.client import Client
from vcl.api.session import UsageError
from vcl.checks.apparmor import apparmor
from vcl.checks.companions import ceph_driver, libvirt_drivers, libvirt_workers, tpm_emulator, virtlogd
from vcl.checks.machine import Daemon, Finding, Level, Machine, Ran
from vcl.checks.selinux import selinux
from vcl.verbs.doctor import ask_daemon, examine, report

COMMANDS = {
    "virsh": Ran(code=0, text="Using library: 9.0.0\nRunning against daemon: 9.0.0\n"),
    "timedatectl": Ran(code=0, text="yes\n"),
    "systemctl": Ran(code=1, text="disabled\n"),
    "qemu-system-x86_64": Ran(code=0, text="QEMU emulator version 7.2\n"),
    "qemu-img": Ran(code=0, text="qemu-img version 7.2\n"),
}


REFUSED = Ran(code=1, text="error: no")
UNSYNCHRONISED = Ran(code=0, text="no\n")


def run(command: Sequence[str]) -> Ran | None:
    return COMMANDS.get(command[0])


@pytest.fixture
def well(tmp_path: Path) -> Machine:
    """A machine on which all is well."""
    for name in (
        "dev/kvm",
        "run/vcl/vcld.sock",
        "usr/share/OVMF/OVMF_CODE.fd",
        "var/lib/vcl/manifests/web.yaml",
        "proc/1/comm",
        "etc/libvirt/qemu/web.xml",
    ):
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(0o660)
    limits = tmp_path / "proc/sys/fs/inotify"
    limits.mkdir(parents=True)
    (limits / "max_user_watches").write_text("65536\n")
    (limits / "max_user_instances").write_text("128\n")
    return Machine(
        root=tmp_path,
        architecture="x86_64",
        run=run,
        which=lambda name: f"/usr/bin/{name}" if name in (*COMMANDS, "xorriso") else None,
        free=lambda path: 100 * 2**30,
        open_files=lambda: 65536,
    )


VCLD = Daemon(
    socket="/run/vcl/vcld.sock",
    version={"version": "0.1.0", "node": "r1", "libvirt": "9.0.0"},
    node={"status": {"virtualization": "kvm"}},
)


def bad(machine: Machine, vcld: Daemon = VCLD) -> list[tuple[str, Level]]:
    return [(f.check, f.level) for f in examine(machine, vcld) if f.level is not Level.OK]


def with_command(machine: Machine, name: str, ran: Ran | None) -> Machine:
    return replace(machine, run=lambda command: ran if command[0] == name else run(command))


def test_a_machine_that_is_well_has_no_findings(well: Machine) -> None:
    assert bad(well) == []


def test_a_python_without_zstd_is_found(well: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "_zstd", None)
    assert bad(well) == [("python", Level.FAIL)]


Change = Callable[[Machine], Machine]


def removed(name: str) -> Change:
    def change(machine: Machine) -> Machine:
        machine.path(name).unlink()
        return machine

    return change


def written(name: str, text: str) -> Change:
    def change(machine: Machine) -> Machine:
        machine.path(name).parent.mkdir(parents=True, exist_ok=True)
        machine.path(name).write_text(text)
        return machine

    return change


def mode(name: str, value: int) -> Change:
    def change(machine: Machine) -> Machine:
        machine.path(name).chmod(value)
        return machine

    return change


@pytest.mark.parametrize(
    ("change", "check", "level", "words"),
    [
        (removed("/dev/kvm"), "kvm", Level.WARN, "modprobe kvm"),
        (
            lambda m: with_command(m, "virsh", Ran(code=1, text="error: no")),
            "libvirt",
            Level.FAIL,
            "rc-service libvirtd start",
        ),
        (lambda m: with_command(m, "virsh", None), "libvirt", Level.FAIL, "rc-service libvirtd start"),
        (lambda m: replace(m, which=lambda name: None), "qemu", Level.FAIL, "install qemu-system-x86"),
        (lambda m: replace(m, which=lambda name: None), "cloud-init", Level.WARN, "install xorriso"),
        (removed("/usr/share/OVMF/OVMF_CODE.fd"), "uefi", Level.WARN, "install ovmf"),
        (
            written("/etc/libvirt/qemu/autostart/web.xml", ""),
            "autostart",
            Level.FAIL,
            "virsh autostart --disable",
        ),
        (
            lambda m: with_command(m, "systemctl", Ran(code=0, text="enabled\n")),
            "libvirt-guests",
            Level.WARN,
            "disable",
        ),
        (written("/etc/runlevels/default/libvirt-guests", ""), "libvirt-guests", Level.WARN, "rc-update del"),
        (lambda m: replace(m, free=lambda path: 2**30), "disk", Level.WARN, "make room"),
        (lambda m: replace(m, free=lambda path: 2**20), "disk", Level.FAIL, "make room"),
        (lambda m: replace(m, open_files=lambda: 1024), "files", Level.WARN, "ulimit -n 4096"),
        (written("/proc/sys/fs/inotify/max_user_watches", "10"), "inotify", Level.WARN, "sysctl --system"),
        (removed("/proc/sys/fs/inotify/max_user_watches"), "inotify", Level.WARN, "next rescan"),
        (
            lambda m: with_command(m, "timedatectl", Ran(code=0, text="no\n")),
            "clock",
            Level.WARN,
            "install chrony",
        ),
        (mode("/run/vcl/vcld.sock", 0o666), "socket", Level.FAIL, "socket.mode"),
        (mode("/var/lib/vcl/manifests", 0o777), "manifests", Level.FAIL, "chmod o-w"),
    ],
)
def test_each_illness_is_found_with_its_cure(
    well: Machine, change: Change, check: str, level: Level, words: str
) -> None:
    machine = change(well)
    assert (check, level) in bad(machine)
    found = [f for f in examine(machine, VCLD, [check]) if f.level is not Level.OK]
    assert words in found[0].cure


def test_a_clock_service_counts_without_systemd(well: Machine) -> None:
    well.path("/proc/1/comm").write_text("chronyd\n")
    assert bad(with_command(well, "timedatectl", None)) == []


def test_libvirt_guests_that_starts_guests_is_a_failure(well: Machine) -> None:
    written("/etc/default/libvirt-guests", "ON_BOOT=start\n")(well)
    machine = with_command(well, "systemctl", Ran(code=0, text="enabled\n"))
    assert bad(machine) == [("libvirt-guests", Level.FAIL)]


@pytest.mark.parametrize("file", ["/etc/default/libvirt-guests", "/etc/libvirt/libvirt-guests.conf"])
def test_libvirt_guests_that_only_shuts_guests_down_is_fine(well: Machine, file: str) -> None:
    written(file, 'ON_BOOT=ignore\nON_SHUTDOWN="shutdown"\n')(well)
    assert bad(with_command(well, "systemctl", Ran(code=0, text="enabled\n"))) == []


@pytest.mark.parametrize(
    ("settings", "level"),
    [
        ("ON_BOOT=ignore\nON_SHUTDOWN=shutdown\n", Level.WARN),
        ('LIBVIRT_START="no"\nLIBVIRT_SHUTDOWN="shutdown"\n', Level.OK),
        ("LIBVIRT_START=yes\n", Level.FAIL),
    ],
)
def test_libvirt_guests_of_openrc_has_settings_of_its_own(well: Machine, settings: str, level: Level) -> None:
    written("/etc/runlevels/default/libvirt-guests", "")(well)
    written("/etc/conf.d/libvirt-guests", settings)(well)
    (found,) = examine(well, VCLD, ["libvirt-guests"])
    assert found.level is level
    assert ("LIBVIRT_START=no" in found.cure) == (level is not Level.OK)


def test_the_cure_for_one_limit_of_inotify_does_not_undo_the_other(well: Machine, tmp_path: Path) -> None:
    for name in ("max_user_watches", "max_user_instances"):
        written(f"/proc/sys/fs/inotify/{name}", "10")(well)
    for found in examine(well, VCLD, ["inotify"]):
        command = found.cure.removesuffix(" && sysctl --system").replace("/etc/sysctl.d/", "")
        subprocess.run(command, shell=True, cwd=tmp_path, check=True)
    settings = (tmp_path / "60-vcl.conf").read_text().split()
    assert settings == ["fs.inotify.max_user_watches=8192", "fs.inotify.max_user_instances=64"]


@pytest.mark.parametrize(
    ("units", "enabled", "command"),
    [
        ((), "enabled", "systemctl enable --now libvirtd)"),
        (("virtqemud.socket",), "enabled", "systemctl enable --now libvirtd)"),
        (
            ("virtqemud.socket",),
            "disabled",
            "systemctl enable --now virt{qemu,network,nodedev,secret}d.socket)",
        ),
    ],
)
def test_libvirt_is_started_as_the_distribution_has_it(
    well: Machine, units: Sequence[str], enabled: str, command: str
) -> None:
    well.path("/run/systemd/system").mkdir(parents=True)
    for unit in units:
        written(f"/usr/lib/systemd/system/{unit}", "")(well)
    answers = {"systemctl": Ran(code=0, text=f"{enabled}\n"), "virsh": Ran(code=1, text="error: no")}
    machine = replace(well, run=lambda said: answers.get(said[0]) or run(said))
    [found] = examine(machine, VCLD, ["libvirt"])
    assert command in found.cure


def test_no_guest_starts_without_virtlogd(well: Machine) -> None:
    assert list(virtlogd(well, VCLD)) == [], "libvirt does not run either"
    written("/run/libvirt/libvirt-sock", "")(well)
    [found] = virtlogd(well, VCLD)
    assert (found.level, found.cure[:27]) == (Level.FAIL, "rc-service virtlogd start; ")
    written("/etc/libvirt/qemu.conf", '#stdio_handler = "logd"\nstdio_handler = "file"\n')(well)
    assert list(virtlogd(well, VCLD)) == [], "QEMU writes the logs itself"
    written("/etc/libvirt/qemu.conf", '#stdio_handler = "file"\n')(well)
    written("/run/libvirt/virtlogd-sock", "")(well)
    assert [found.level for found in virtlogd(well, VCLD)] == [Level.OK]


@pytest.mark.parametrize(
    ("said", "cures"),
    [
        ("Failed to connect socket to '/run/libvirt/virtnetworkd-sock-ro'", ["rc-service virtnetworkd"]),
        (
            "this function is not supported by the connection driver",
            ["install libvirt-daemon-driver-network"],
        ),
        ("Failed to connect socket to '/run/libvirt/virtqemud-sock-ro'", []),
    ],
)
def test_libvirts_networks_are_missed_where_a_vm_is_in_one(
    well: Machine, said: str, cures: list[str]
) -> None:
    machine = with_command(well, "virsh", Ran(code=1, text=said))
    assert list(libvirt_drivers(machine, VCLD)) == []
    vcld = replace(VCLD, vms=({"spec": {"interfaces": [{"network": "default"}]}},))
    assert [" ".join(found.cure.split()[:2]) for found in libvirt_drivers(machine, vcld)] == cures


@pytest.mark.parametrize("daemon", ["libvirtd", "virtqemud"])
def test_libvirt_needs_a_thread_for_each_guest_that_may_come(well: Machine, daemon: str) -> None:
    written(f"/run/libvirt/{daemon}-sock", "")(well)
    written(f"/run/libvirt/{daemon.replace('libvirtd', 'libvirt')}-admin-sock", "")(well)
    written(f"/etc/libvirt/{daemon}.conf", "#max_workers = 200\n")(well)
    well = replace(well, which=lambda name: f"/usr/bin/{name}")
    few, many = (replace(VCLD, nodes=({},) * 3, vms=({},) * vms) for vms in (30, 40))
    assert [found.level for found in libvirt_workers(well, few)] == [Level.OK]
    assert list(libvirt_workers(well, replace(many, nodes=({},)))) == [], "one node pauses nobody"
    [found] = libvirt_workers(well, many)
    assert f"max_workers = 60 in /etc/libvirt/{daemon}.conf" in found.cure
    written(f"/etc/libvirt/{daemon}.conf", "max_workers = 60\n")(well)
    assert [found.level for found in libvirt_workers(well, many)] == [Level.OK]


@pytest.mark.parametrize("lacks", ["virt-admin", "its socket"])
def test_threads_that_vcld_cannot_have_started_do_not_count(well: Machine, lacks: str) -> None:
    if lacks == "virt-admin":
        written("/run/libvirt/libvirt-admin-sock", "")(well)
    well = replace(well, which=lambda name: None if name == lacks else f"/usr/bin/{name}")
    vcld = replace(VCLD, nodes=({},) * 3, vms=({},) * 20)
    written("/etc/libvirt/libvirtd.conf", "max_workers = 40\n")(well)
    [found] = libvirt_workers(well, vcld)
    assert "set max_workers = 40 and min_workers = 40 in" in found.cure
    written("/etc/libvirt/libvirtd.conf", "max_workers = 40\nmin_workers = 40\n")(well)
    assert [found.level for found in libvirt_workers(well, vcld)] == [Level.OK]


def test_qemu_needs_its_driver_for_pools_in_ceph(well: Machine) -> None:
    """What it says without, and with it."""
    lacks, has = "Unknown driver 'rbd'", "Parameter 'pool' is missing"
    vcld = replace(VCLD, pools=({"spec": {"rbd": {"pool": "vms"}}},))
    assert list(ceph_driver(with_command(well, "qemu-img", Ran(code=1, text=lacks)), VCLD)) == []
    for text, level in ((lacks, Level.FAIL), (has, Level.OK)):
        [found] = ceph_driver(with_command(well, "qemu-img", Ran(code=1, text=text)), vcld)
        assert found.level is level


def test_swtpm_is_missed_where_a_vm_has_a_tpm(well: Machine) -> None:
    vms = tuple(
        {"metadata": {"name": name}, "spec": {"tpm": tpm}} for name, tpm in (("a", False), ("b", True))
    )
    assert list(tpm_emulator(well, replace(VCLD, vms=vms[:1]))) == []
    [found] = tpm_emulator(well, replace(VCLD, vms=vms))
    assert found.level is Level.WARN
    assert found.message.endswith("will not start here: b")


@pytest.mark.parametrize(
    ("said", "levels"),
    [
        ("invalid argument: unknown virttype: vcl-doctor", [Level.OK]),
        ("failed to connect to the hypervisor", []),
        ("Ungültiges Argument: Unbekannter virttype: vcl-doctor", [Level.WARN]),
        ("Ung\ufffdltiges Argument: Unbekannter virttype: vcl-doctor", [Level.FAIL]),
    ],
)
def test_a_libvirt_that_speaks_another_language_is_found(well, said, levels) -> None:
    machine = with_command(well, "virsh", Ran(code=1, text=f"error: {said}"))
    assert [found.level for found in examine(machine, VCLD) if found.check == "libvirt-language"] == levels


def test_the_libvirt_that_vcld_uses_is_the_one_that_counts(well: Machine) -> None:
    vcld = replace(VCLD, node={"status": {"virtualization": "kvm", "controllers": {"libvirt": "Ready"}}})
    assert bad(with_command(well, "virsh", Ran(code=1, text="error: no")), vcld) == []


def test_kvm_that_does_not_work_is_told_as_the_daemon_proved_it(well: Machine) -> None:
    proved = replace(VCLD, node={"status": {"virtualization": "qemu"}})
    assert bad(well, proved) == [("kvm", Level.WARN)]


def test_a_daemon_that_is_not_ready_tells_why(well: Machine) -> None:
    vcld = replace(VCLD, problems=("libvirt: not connected", "store: read-only"))
    assert bad(well, vcld) == [("daemon", Level.FAIL), ("daemon", Level.FAIL)]


def test_held_deletions_are_a_warning(well: Machine) -> None:
    held = {"id": "3f9c", "reason": "many files vanished", "objects": [{}, {}]}
    assert bad(well, replace(VCLD, status={"heldDeletions": held})) == [("deletions", Level.WARN)]


def test_a_daemon_that_is_down_is_one_failure_among_the_other_findings(well: Machine) -> None:
    vcld = ask_daemon(Client("/nonexistent/vcld.sock"))
    assert bad(well, vcld)[0] == ("daemon", Level.FAIL)
    assert len(examine(well, vcld)) > 10


def test_each_pools_directory_is_looked_at(well: Machine) -> None:
    pool = {"metadata": {"name": "fast"}, "spec": {"directory": {"path": "/srv/images"}}}
    found = examine(well, replace(VCLD, pools=(pool,)), ["disk"])
    assert "in /srv/images for the images of pool fast" in found[1].message


def test_selinux_must_let_guests_use_images_on_a_network(well: Machine) -> None:
    pools = [
        {"spec": {"directory": {"path": path}}} for path in ("/srv/vms", "/var/lib/vcl/images", "/mnt/nas")
    ]
    vcld = replace(VCLD, pools=(*pools, {"spec": {"rbd": {"pool": "vms"}}}))
    table = (
        "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n"
        "2 1 0:40 / /srv/vms rw shared:1 - nfs4 nas:/vms rw\n"
        "3 1 0:41 / /mnt rw - fuse.glusterfs nas:/more rw\n"
    )
    written("/proc/self/mountinfo", table)(well)
    written("/sys/fs/selinux/booleans/virt_use_nfs", "0 0")(well)
    written("/sys/fs/selinux/booleans/virt_use_fusefs", "1 1")(well)
    written("/sys/fs/selinux/enforce", "0")(well)
    assert list(selinux(well, vcld)) == []
    written("/sys/fs/selinux/enforce", "1")(well)
    [found] = selinux(well, vcld)
    assert (found.level, found.cure) == (Level.FAIL, "setsebool -P virt_use_nfs on")
    assert found.message == "SELinux keeps guests from the images in /srv/vms, on nfs4 at /srv/vms"
    written("/sys/fs/selinux/booleans/virt_use_nfs", "1 1")(well)
    assert [found.level for found in selinux(well, vcld)] == [Level.OK]


def test_selinux_must_let_libvirts_daemons_at_the_files_of_guests(well: Machine) -> None:
    types = {
        "/srv/vms": "var_t",
        "/var/lib/vcl/libvirt/libvirt/console": "var_lib_t",
        "/mnt/a": "virt_image_t",
    }
    machine = replace(well, selinux_type=lambda path: types.get(f"/{path.relative_to(well.root)}", ""))
    vcld = replace(
        VCLD, pools=tuple({"spec": {"directory": {"path": path}}} for path in ("/srv/vms", "/mnt/a"))
    )
    written("/sys/fs/selinux/enforce", "1")(well)
    images, logs = selinux(machine, vcld)
    assert (images.level, logs.level) == (Level.WARN, Level.FAIL)
    assert images.cure == "semanage fcontext -a -t virt_image_t '/srv/vms(/.*)?'; restorecon -R /srv/vms"
    assert "virtlogd cannot write there" in logs.message
    assert "-t virt_log_t" in logs.cure


def denied(name: str, mask: str = "r") -> str:
    """As the kernel writes it."""
    return (
        '[  12.3] audit: type=1400 audit(1766577000.123:99): apparmor="DENIED" operation="open" class="file" '
        f'profile="libvirt-6f1c3b52-7a30-4b7e-9a53-0d4f6f0f8a01" name={name} pid=7 comm="qemu-system-x86" '
        f'requested_mask="{mask}" denied_mask="{mask}" fsuid=64055 ouid=0\n'
    )


def test_apparmor_says_which_file_it_has_kept_from_which_guest(well: Machine) -> None:
    vm = {"metadata": {"name": "web", "uid": "6f1c3b52-7a30-4b7e-9a53-0d4f6f0f8a01"}}
    log = denied('"/srv/golden"') + denied('"/etc/ssl/openssl.cnf"') + denied(b"/srv/my disk".hex(), "rw")
    machine = with_command(well, "dmesg", Ran(code=0, text=log))
    assert list(apparmor(machine, VCLD)) == []
    written("/sys/module/apparmor/parameters/enabled", "Y\n")(well)
    golden, disk = apparmor(machine, replace(VCLD, vms=(vm,)))
    assert golden.message == "AppArmor has kept web from /srv/golden"
    assert 'add the line "/srv/golden" rk, to /etc/apparmor.d/local/abstractions/libvirt-qemu' in golden.cure
    assert 'the line "/srv/my disk" rwk, to' in disk.cure
    quiet = with_command(well, "dmesg", Ran(code=0, text=""))
    assert [found.level for found in apparmor(quiet, VCLD)] == [Level.OK]


def test_apparmor_lets_guests_read_no_ceph_configuration_outside_etc_ceph(well: Machine) -> None:
    written("/sys/module/apparmor/parameters/enabled", "Y\n")(well)
    log = Ran(code=0, text=denied('"/etc/storage/vcl-f1-qemu.conf"'))
    [found] = apparmor(with_command(well, "dmesg", log), VCLD)
    assert found.message == "AppArmor has kept a guest from /etc/storage/vcl-f1-qemu.conf"


def test_an_unknown_check_is_refused_with_the_ones_there_are(well: Machine) -> None:
    with pytest.raises(UsageError, match="there is no check 'cpu'; the checks are: autostart"):
        examine(well, VCLD, ["cpu"])


def test_the_report_has_a_cure_below_each_finding() -> None:
    found = [
        Finding(check="kvm", level=Level.WARN, message="no\x1b[2J kvm", cure="get one"),
        Finding(check="python", level=Level.OK, message="3.11"),
    ]
    assert report(found) == (
        "WARN  kvm     no\\x1b[2J kvm\n      cure: get one\nOK    python  3.11\n\n"
        "0 failed, 1 warnings, 1 fine\n"
    )


def test_doctor_runs_on_this_machine(vcl: Any, api: Any) -> None:
    api.problems = "libvirt: not connected"
    result = vcl("doctor", "daemon", "-o", "json")
    assert result.code == 1
    assert [f["level"] for f in json.loads(result.out)] == ["OK", "FAIL"]
    assert "not ready: libvirt: not connected" in vcl("doctor", "daemon").out
