"""The HTTP side of a node: metrics, health checks, restart checks, and the launcher of the gateway process.

Start with `metrics/listener.py`, which has the routes of `metrics.port`. `gateway.py` starts the console, the schema
registry and the REST proxy on demand.
"""
