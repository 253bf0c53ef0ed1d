"""The code that consumer, share and streams groups have in common. Start with `modern_group.py`."""
