"""Drives the VMs of this node until reality is what was asked.

`agent` looks and decides; `steps` has what it then does.
"""
