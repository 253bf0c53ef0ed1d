"""Mirrors a KRaft cluster into the znodes that Apache Kafka kept, and executes the requests that old tools write there.

    cluster ─ cluster_reader.py ─→ Snapshot ─┐ brokers.py    ┌─→ changes ── session.py ────────→ ZooKeeper
                                             ├─ topics.py ───┤
    ZooKeeper ─ znode_watcher.py ─→ Tree ────┘ configs.py    └─→ requests ─ bridge.py ─→ cluster
                                               elections.py, all of them pure

Start with `bridge.py`. A bridge keeps all its state in the cluster or in ZooKeeper, so it can stop at any moment, and
another bridge can continue.

When a znode disagrees with the cluster, the bridge must know which side has changed. So it keeps copies of the data
that it has processed, under the znode `SEEN`. If a znode differs from its copy, a tool has edited it. If it still
matches its copy, the cluster has changed. If both sides have changed the same thing, the cluster normally wins.
Settings are the exception: there, the tool's edit wins.

The bridge never writes to a ZooKeeper path that holds an Apache Kafka cluster's metadata. After a migration to KRaft,
that metadata is still needed for a rollback.

Topic settings are read at 200 topics per second. The bridge's start time and memory grow with the number of partitions.
"""
