"""Nodes with `zookeeper.connect` and without `process.roles` discover each other through ZooKeeper.

The result is an ordinary KRaft cluster. ZooKeeper holds only two things. The *roster* is a znode with the cluster's id
and its nodes' addresses; every node also has a copy on disk. A *presence* is an ephemeral znode that announces one
running process. Start with `serving.py`.

    before the node   serving.py ─── disk.py, connection.py ─→ starting.py (pure): found, join, wait or refuse
                                  └─ settings.py: roles, the controller's listener
    beside the node   roster_sync.py ─ connection.py ─→ running.py (pure): keep the roster, stand aside, stop
                                  │                                        or continue alone
                                  ├─ auto_voters.py: the leader chooses the voters
                                  └─ bridge_runner.py: the leader runs the bridge for old tools

Three rules prevent a split cluster:

- A node with an empty disk joins a cluster only after a running leader has acknowledged the node's current process.
- A node with an empty disk founds a cluster only if no node with data has appeared for a while. It founds the cluster
  by a conditional write of the roster. The new cluster has a new id, so Raft rejects all nodes of an earlier cluster.
- A node with data never switches to another cluster, and nothing here deletes data.
"""
