"""What is done to one VM in its turn: a start, a stop, a change, a takeover.

`actions` does one step, `claims` writes whose VM it is, `turns` lets others than the agent have a turn.
"""
