"""Version 3 of the interface: administration below `/v3/clusters`, and streams of records to write."""
