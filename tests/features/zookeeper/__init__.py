"""Clusters of Apache Kafka with a real ZooKeeper: taken over by `barnabas migrate zookeeper`, and given back.

`make zookeeper` runs all of it (needs Java and Maven). `record.py` saves the ZooKeeper contents of such clusters, for
tests/unit/zookeeper/migration. `discovery.py` has nodes that find one another in a ZooKeeper (`make discovery`).
"""
