"""Listeners and connections (`server/`), and connections to other nodes (`peer.py`).

Errors between nodes repeat many times a second. Callers report each one to `raft/peer_errors.py`, which logs an error
once it lasts, then once a minute, and when it is over. A pause follows every refusal, and each pause is longer than the
last.
"""
