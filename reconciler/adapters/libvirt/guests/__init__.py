"""Domains of libvirt as VMs: started, changed, ended, looked at.

`lifecycle` is what the controller offers; each other file is one of its tasks; `looking` says what is there.
"""
