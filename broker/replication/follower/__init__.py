"""Following: fetching from leaders, and cutting a log where it has parted from the leader's.

`state_machine.py` is the whole decision, pure. `replica_fetcher.py` does it, over one connection for each leader.
`fetchers.py` starts and ends the loops.

The next fetch offset of a follower is its acknowledgement. With `flush.messages=1` it waits for the sync of its own
appends. A follower that has everything costs nothing: it rests at the leader until something changes
(`broker/replication/leader/caught_up.py`).
"""
