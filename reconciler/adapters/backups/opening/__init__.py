"""Getting at what a backup holds: as a file, as a block device, mounted, or booted for a test.

Nothing here writes to a target. `to_file`, `serving`, `mounting` and `booting` are used by `vcl backup`.
"""
