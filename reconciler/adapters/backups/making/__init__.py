"""Making a backup: reading a disk, storing its blocks, and giving the list of them a name.

`engine` is the door; `image_file` and `raw_file` are sources for it.
"""
