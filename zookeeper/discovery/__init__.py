"""Lets nodes discover each other through ZooKeeper, if they set `zookeeper.connect` but not `process.roles`.

The result is an ordinary KRaft cluster. ZooKeeper holds only two things. The *roster* is a znode with the cluster's id
and its nodes' addresses; every node also has a copy on disk. A *presence* is an ephemeral znode that announces one
running process. Start with `serving.py`.

Before the node starts, `serving.py` uses these modules:

- `disk.py` and `connection.py` read the node's disk and ZooKeeper.
- `starting.py` (pure) decides whether to create a cluster, join one, wait, or refuse to start.
- `settings.py` chooses the node's roles and the controller's listener.

While the node runs, `roster_sync.py` uses `connection.py` and these modules:

- `running.py` (pure) decides whether to update the roster, write nothing, stop, or continue as the only voter.
- `auto_voters.py` lets the quorum leader choose the voters.
- `bridge_runner.py` lets the quorum leader run the bridge for old tools.

Three rules prevent a split cluster:

- A node with an empty disk joins a cluster only after a running leader has acknowledged the node's current process.
- A node with an empty disk founds a cluster only if no node with data has appeared for a while. It founds the cluster
  by a conditional write of the roster. The new cluster has a new id, so Raft rejects all nodes of an earlier cluster.
- A node with data never switches to another cluster, and nothing here deletes data.
"""
