"""The leader side of replication: fetches and their sessions, delayed requests, and ISR changes.

The leader proposes ISR changes (`isr_changes.py`), and the controller decides. Until the controller responds, the high
watermark waits for every replica that may be in the ISR. Once a replica has been removed from the ISR, the high
watermark ignores it until it has caught up again.

The leader also keeps an idempotent producer's batches in order (`rejected_batches.py`). Suppose that a new producer's
batch 1 is rejected with a transient error while batch 2 is already in flight. Apache Kafka accepts batch 2. The
producer then assumes that batch 1 was written too, so batch 1 is lost. Barnabas instead rejects batch 2 and all later
batches, until the producer resends batch 1.
"""
