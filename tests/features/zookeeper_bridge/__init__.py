"""Tests `barnabas bridge zookeeper` with a real ZooKeeper, Kafka 2.8's tools, and CMAK's Curator calls."""
