"""The runtime of all coordinators: it loads shards, appends their records and replies. Start with `shard.py`."""
