"""What the operating system offers: files that last, processes, time.

Each file stands for itself; `machine` has the facts of the hardware.
"""
