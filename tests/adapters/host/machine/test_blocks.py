"""What is built on a block device, from a /sys tree that the test makes."""

from pathlib import Path

from reconciler.adapters.host.machine.blocks import with_parts


def test_a_volume_on_a_raid_on_a_partition_is_part_of_the_disk(tmp_path: Path) -> None:
    disk, partition, raid, volume = (tmp_path / name for name in ("sda", "sda/sda1", "md0", "dm-3"))
    for block in (disk, partition, raid, volume):
        (block / "holders").mkdir(parents=True)
    (partition / "partition").write_text("1\n")
    (partition / "holders/md0").symlink_to(raid)
    (raid / "holders/dm-3").symlink_to(volume)
    assert list(with_parts(disk)) == [disk, partition, raid, volume]
    assert list(with_parts(raid)) == [raid, volume]
