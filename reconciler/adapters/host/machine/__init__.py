"""What the kernel says of this machine: processors, memory, load and devices.

Only reads; each file stands for itself.
"""
