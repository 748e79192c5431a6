"""Getting at what a backup holds: as a file, as a block device, mounted, or booted for a test.

Nothing here writes to a target. `vcl backup` uses `to_file`, `serving` and `mounting`; the runner, `booting`.
"""
