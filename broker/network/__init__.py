"""The node's networking. Start with `server/connection.py` for incoming connections, and with `peer.py` for connections
to other nodes.

Errors between nodes repeat many times per second. Callers report each one to `common/peer_errors.py`, which logs an
error only once it has persisted. It then logs a reminder every minute, and a last line when the error ends. Retries use
exponential backoff.
"""
