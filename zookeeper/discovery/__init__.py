"""Nodes with `zookeeper.connect` and without `process.roles` find one another in that ZooKeeper.

The cluster is one of KRaft like any other. ZooKeeper only holds its id and addresses, and every node has a copy.

    before the node   serving.py ── disk.py, link.py ──→ starting.py (pure): found, join, wait or refuse
                                 └─ settings.py, address.py: roles, the controller's listener
    beside the node   keeper.py ─── link.py ──→ running.py (pure): keep the roster, stand aside, stop or go on alone
                                 ├─ seating.py: the leader chooses the voters
                                 └─ bridging.py: the leader keeps the bridge for old tools

Three rules keep a cluster whole:

- An empty disk joins a cluster only after a running leader has answered this very process.
- An empty disk begins a cluster only by a conditional write of the roster, and only after no node with data has shown
  itself for a while. The new cluster has a new id, so Raft refuses all nodes of an earlier one.
- A disk with data never changes its cluster, and nothing here deletes data.
"""
