"""Version 2 of the API: producers, consumers and topic metadata. Start with `produce.py`."""
