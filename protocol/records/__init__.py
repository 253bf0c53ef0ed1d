"""Kafka's log format: reading, validating, building and compressing record batches. Start with `batch.py`."""
