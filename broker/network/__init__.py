"""The node's networking. Start with `server/connection.py` for incoming connections, and with `peer.py` for connections
to other nodes.

Errors between nodes repeat many times per second. Callers report each one to `common/peer_errors.py`, which logs an
error when it persists, then once a minute, and when it ends. Retries use exponential backoff.
"""
