"""The runtime of all coordinators: it loads shards, appends their records, and sends their replies. Start with
`shard.py`.
"""
