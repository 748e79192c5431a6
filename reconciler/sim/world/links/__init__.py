"""What lies between the hosts of a world: the network and the storage, and a process's ends of both.

`network` and `storage` are the world's; `transport` and `store` are what a program gets.
"""
