"""Who has an image open, who may, and shutting out who must not.

`clients` and `guest_keys` let this node's guests in, `holders` names others, `unlocking` shuts them out.
"""
