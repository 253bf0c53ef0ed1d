"""Support for deployments that come from ZooKeeper-mode Kafka. A Barnabas cluster itself always runs KRaft.

- `migration` converts a ZooKeeper-mode cluster to KRaft, and can roll that back.
- `discovery` lets nodes with `zookeeper.connect` find each other through ZooKeeper.
- `bridge` mirrors the cluster into ZooKeeper for old tools.

Start with the `__init__.py` of the subpackage that you need.
"""
