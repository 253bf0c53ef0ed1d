"""`barnabas doctor --watch`: decides when to send an alert about findings, and sends it. Start with `tracker.py`."""
