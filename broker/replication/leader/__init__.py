"""The leader side of replication: fetches and their sessions, delayed requests, and ISR changes.

The leader proposes ISR changes (`isr_changes.py`), and the controller decides. Until the controller responds, the high
watermark waits for every replica that may be in the ISR. Once a replica has been removed from the ISR, the high
watermark ignores it until it has caught up again.

Suppose that a producer's batch 1 is rejected with a transient error while batch 2 is already in flight. If Kafka does
not know the producer yet, it accepts batch 2. The producer then assumes that batch 1 was written too, and batch 1 is
lost. So this broker rejects the later batches as well, until the producer resends batch 1 (`rejected_batches.py`).
"""
