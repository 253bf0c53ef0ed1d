"""Parses and builds the znodes of Apache Kafka 2.1 to 3.9, with one module for each kind of data.

Start with `topics.py`.

Nothing here does I/O. When a znode is rewritten, any JSON fields that this package does not know are kept. Counterpart:
kafka.zk.ZkData.
"""
