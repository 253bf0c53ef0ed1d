"""The follower side of replication: fetching from leaders, and truncating a log that has diverged.

`state_machine.py` makes all decisions and is pure. `replica_fetcher.py` executes them. There is one connection to each
leader, plus a second connection while replicas have a backlog. `fast_path.py` takes over while all partitions are in
sync. `fetchers.py` starts and stops the fetchers.

A follower acknowledges records by fetching from the offset after them. With `flush.messages=1`, it syncs the records
before it sends that fetch. A caught-up follower costs the leader nothing, because the leader skips the partition until
something changes (`broker/replication/leader/session_state.py`).
"""
