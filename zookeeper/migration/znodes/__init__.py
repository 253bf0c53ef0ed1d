"""Parses and builds the znodes of Apache Kafka 2.1 to 3.9, with one module for each subject. Start with `topics.py`.

Nothing here does I/O. A rewritten znode keeps its unknown fields. Counterpart: kafka.zk.ZkData.
"""
