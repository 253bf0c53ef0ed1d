"""Parses and builds the znodes of Apache Kafka 2.1 to 3.9, one file per subject.

Pure. A rewritten znode keeps its unknown fields. Counterpart: kafka.zk.ZkData.
"""
