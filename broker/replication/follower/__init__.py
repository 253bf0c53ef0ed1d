"""The follower side of replication: fetching from leaders, and truncating a log that has diverged.

`state_machine.py` makes all decisions and is pure. `replica_fetcher.py` executes them, over one connection per leader,
and a second one while replicas have a backlog. `fast_path.py` takes over while all partitions are in sync.
`fetchers.py` starts and stops the fetchers.

A follower's next fetch offset is its acknowledgement. With `flush.messages=1` it first waits for the sync of its
appends. A caught-up follower costs nothing: the leader skips its partition until something changes
(`broker/replication/leader/session_state.py`).
"""
