"""Data directories of older Apache Kafka versions: Barnabas serves every record that Kafka serves from them.

`zookeeper-era.tar.xz` holds partitions that Kafka 2.8 wrote in ZooKeeper mode (`zookeeper_era.py` made it). They are
put into KRaft topics, as happens when a cluster is migrated.
"""
