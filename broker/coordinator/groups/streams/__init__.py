"""Streams groups (KIP-1071), which assign the tasks of Kafka Streams applications. Start with `streams_group.py`.

A heartbeat passes through `heartbeats.py`, `layout.py`, `rebalances.py`, `sticky.py` and `reconciliation.py`, in that
order.
"""
