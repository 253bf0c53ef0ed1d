"""Mirrors a KRaft cluster into the znodes that Apache Kafka kept, and executes the requests that old tools write there.

    cluster ─ cluster_reader.py ─→ Snapshot ─┐ brokers.py    ┌─→ changes ── session.py ────────→ ZooKeeper
                                             ├─ topics.py ───┤
    ZooKeeper ─ znode_watcher.py ─→ Tree ────┘ configs.py    └─→ requests ─ bridge.py ─→ cluster
                                               elections.py, all of them pure

Start with `bridge.py`. All of a bridge's state is in the cluster or in ZooKeeper, so it can stop at any moment and
another one continues. `SEEN` holds a copy of the data that the bridge has processed, which distinguishes a tool's
change from stale data.

If the cluster and a tool change the same thing, the cluster wins, except for individual settings. The bridge never
writes to a ZooKeeper path that holds an Apache Kafka cluster's metadata, so that a migrated cluster can still be rolled
back. Topic settings are read at 200 topics per second, and the start time and memory grow with the partitions.
"""
