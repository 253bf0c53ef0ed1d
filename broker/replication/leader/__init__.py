"""Leading: fetches and their sessions, waiting requests, and the in-sync replicas.

The leader proposes changes of the in-sync replicas (`isr_changes.py`), and the controller decides. Until it has
answered, the high watermark waits for every replica that may be in the set. A replica that was put out is not waited
for until it has caught up again.

If a batch was refused for a reason that passes, later batches of its producer are refused as well until it has come
again (`rejected_batches.py`). Otherwise a new producer would lose its first batch: Kafka takes the later ones.
"""
