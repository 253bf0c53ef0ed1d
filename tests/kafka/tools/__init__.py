"""Kafka's own command line tools against both brokers: their output side by side (node.md, cluster.md)."""
