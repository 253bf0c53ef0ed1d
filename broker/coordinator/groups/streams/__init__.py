"""Streams groups (KIP-1071), which assign the tasks of Kafka Streams applications. Start with `streams_group.py`."""
