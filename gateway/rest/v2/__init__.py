"""Version 2 of the REST proxy's API: producers, consumers and topic metadata. Start with `produce.py`."""
