"""The leader side of replication: fetches and their sessions, delayed requests, and ISR changes.

The leader proposes ISR changes (`isr_changes.py`), and the controller decides. Until the controller responds, the high
watermark waits for every replica that may be in the ISR. A removed replica is not waited for until it has caught up
again.

If a batch is rejected with a transient error, the producer's later batches are rejected too, until the producer resends
the rejected batch (`rejected_batches.py`). Kafka accepts the later batches of a producer that it does not know yet.
That producer then takes the rejected batch for written, and the batch is lost.
"""
