"""Version 3 of the REST API: administration under `/v3/clusters`, and streams of records. Start with `resources.py`."""
