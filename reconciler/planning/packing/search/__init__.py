"""The searches of the planner, each a change of a `State`; only `plans` is to use them.

`placing` fills, with `filling`, `room` and `evicting`; `repairing` moves what must be moved, `balancing` what
is worth it; `ordering` makes steps of it; `losses` tells what would not survive a node.
"""
