"""What is done to one VM in its turn: a start, a stop, a change, a takeover.

`actions` does one step, `starts` has those of a start, `claims` writes whose VM it is, `turns` lets others
than the agent have a turn.
"""
