"""How a VM starts, runs and ends on its node.

`lifecycle` decides the agent's next action from a `view`, `absent` where there is no domain; `whereabouts`
knows what runs beside the records.
"""
