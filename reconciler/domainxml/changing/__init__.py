"""The XML of a guest that runs: what is plugged in or out, and what it takes along to another host.

Each file stands for itself.
"""
