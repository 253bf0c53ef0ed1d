"""Client quotas, which limit a client's byte rate, request time and rate of topic changes. Read `client_quotas.py`
first.

`broker/controller/client_quotas.py` validates a quota, `node_quotas.py` counts the usage, and
`broker/api/throttling.py` delays the client.
"""
