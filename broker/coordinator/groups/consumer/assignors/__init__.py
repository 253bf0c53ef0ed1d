"""The server-side assignors of consumer groups, all in `assignors.py`."""
