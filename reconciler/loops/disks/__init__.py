"""The VMs' images: looked at, made, recorded, given up.

`preparing` is what the agent calls before a start, `asking` what comes before a new image; `records` is what
the store knows of them; `access` is about who has them open.
"""
