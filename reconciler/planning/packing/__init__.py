"""Where VMs go: a problem built once, a state that is changed step by step, and what searches it.

`plans` is the door: `plan()` in names. Behind it `problem` indexes nodes, VMs and constraints; `state` keeps
what is used and counted, and says what fits; `search` changes it; `words` says why. All of it is pure: whole
numbers, no clock, no chance.
"""
