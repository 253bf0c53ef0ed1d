"""Mirrors a KRaft cluster into the znodes that Apache Kafka kept, and executes the requests that old tools write there.

Each poll has three steps:

1. `cluster_reader.py` reads the cluster into a `Snapshot`, and `znode_watcher.py` reads ZooKeeper into a `Tree`.
2. `brokers.py`, `topics.py`, `configs.py` and `elections.py` compare the `Snapshot` with the `Tree`. These modules do
   no I/O. They return znode changes and admin requests.
3. `session.py` writes the znode changes to ZooKeeper, and `bridge.py` sends the admin requests to the cluster.

Start with `bridge.py`. A bridge keeps all its state in the cluster or in ZooKeeper, so it can stop at any moment, and
another bridge can continue.

When a znode disagrees with the cluster, the bridge must know which side has changed. So it keeps copies of the data
that it has processed, under the znode `SEEN`. If a znode differs from its copy, a tool has edited it. If it still
matches its copy, the cluster has changed. If both sides have changed the same thing, the cluster normally wins.
Settings are the exception: there, the tool's edit wins.

The bridge never writes to a ZooKeeper path that holds an Apache Kafka cluster's metadata. After a migration to KRaft,
that metadata is still needed for a rollback.

To notice changed topic settings, each poll rereads the settings of 200 topics, in rotation. The bridge's startup time
and memory use grow with the number of partitions.
"""
