"""Client quotas, which throttle clients by bytes, request time and topic changes. Read `client_quotas.py` first."""
