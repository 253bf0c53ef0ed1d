"""Client quotas, which throttle clients by bytes, request time and topic changes. Read `client_quotas.py` first.

`broker/controller/client_quotas.py` validates a quota, `node_quotas.py` counts the usage, and
`broker/api/throttling.py` delays the client.
"""
