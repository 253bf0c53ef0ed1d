"""The broker process that users run in their own tests, through `barnabas.testing`. Read `node.py` first.

The test's process uses `barnabas/testing` to start the node's process (`main.py`), and controls the node through a
socket pair. Requests from Kafka clients pass through `faults.py`. Connections to other nodes pass through `links.py`.
`activity.py` watches what consumers do, and `memberships.py` makes their groups rebalance or expire.

A test node runs the normal broker code, with three differences. A hidden command starts it. It never syncs files. And
its event loop can simulate network partitions between nodes. No configuration key, environment variable or port of a
normal node enables this code.

A reset (`node.py`) is a single metadata change: it deletes all topics, which also removes all groups and transactions.
Nothing restarts, and the port stays the same. When the socket pair closes or the parent process exits, the node deletes
its files and exits.
"""
