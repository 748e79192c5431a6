"""What libvirt and /proc say of domains: which there are, what they have, and how they ended.

`domains` finds them, `details` makes an `Observed` of one.
"""
