"""Groups of the consumer protocol (KIP-848), and migration from and to classic groups. Start with `heartbeats.py`."""
