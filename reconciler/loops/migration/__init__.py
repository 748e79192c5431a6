"""Live migrations and rebalancing, carried out.

`master` opens and ends them, `host` is each host's part and `copies` what it sees, `requests` what people
ask for.
"""
