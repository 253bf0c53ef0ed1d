"""Version 3 of the API: administration below `/v3/clusters`, and streams of records. Start with `resources.py`."""
