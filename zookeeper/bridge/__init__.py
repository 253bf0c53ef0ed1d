"""Mirrors a KRaft cluster into the znodes that Apache Kafka kept, and executes the requests that old tools write there.

    cluster ─ cluster_reader.py ─→ Snapshot ─┐ brokers.py    ┌─→ changes ── session.py ────────→ ZooKeeper
                                             ├─ topics.py ───┤
    ZooKeeper ─ znode_watcher.py ─→ Tree ────┘ configs.py    └─→ requests ─ bridge.py ─→ cluster
                                               elections.py, all of them pure

Start with `bridge.py`. A bridge keeps all its state in the cluster or in ZooKeeper, so it can stop at any moment, and
another bridge can continue. Under the znode `SEEN`, the bridge keeps a copy of the data that it has processed. If a
znode differs from its copy, a tool has changed the znode. If the znode matches its copy but not the cluster, the znode
is stale.

If the cluster and a tool change the same thing, the cluster normally wins. For settings it is the reverse: the tool's
value overrides the cluster's. The bridge never writes to a ZooKeeper path that holds an Apache Kafka cluster's
metadata, so that a migrated cluster can still be rolled back.

Topic settings are read at 200 topics per second. The bridge's start time and memory grow with the number of partitions.
"""
