"""`barnabas doctor --watch`: decides when findings deserve a message, and delivers it. Start with `tracker.py`."""
