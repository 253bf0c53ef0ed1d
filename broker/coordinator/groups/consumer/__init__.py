"""Consumer-protocol groups (KIP-848), and migration between them and classic groups. Start with `heartbeats.py`."""
