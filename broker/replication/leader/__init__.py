"""The leader side of replication: fetches and their sessions, delayed requests, and ISR changes.

The leader proposes ISR changes (`isr_changes.py`), and the controller decides. Until the controller responds, the high
watermark waits for every replica that may be in the ISR. A removed replica is not waited for until it has caught up
again.

After a batch is rejected with a transient error, its producer's later batches are rejected too, until the first one is
resent (`rejected_batches.py`). Kafka accepts the later batches, so a new producer can lose its first batch.
"""
