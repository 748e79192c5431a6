"""How a running VM changes its node without two copies that run.

`steps` is the master's decision from `facts`, `resolving` its last part, `sides` that of each host;
`rebalancing` chooses what to move.
"""
