"""The registry as a pure function of its topic: records in, responses and new records out. Start with `state.py`."""
