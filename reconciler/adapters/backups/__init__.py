"""Backups in a mounted directory: `making` makes them, `vcl_restore` and `opening` read them, `verifying`
and `pruning` look after them.

docs/reference/backup-format.md describes the files. `pruning` says by which rule no backup ever loses a
block.
"""
