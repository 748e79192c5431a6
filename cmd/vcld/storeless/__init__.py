"""What a daemon does while it has no store.

`lobby` is heard by the others, `homecoming` gets a fenced host let in, `power_alone` obeys a shutdown.
"""
