"""Finds damage in this broker's replicas, and repairs it from the other replicas. Read `service.py` first.

A repair has these steps:

1. A segment is reported as possibly damaged: by the scrubber (scrubber.py), by a reader, or while its log is loaded.
2. The repair service (service.py) schedules an attempt (log_repair.py).
3. The attempt verifies the segment, and marks its damaged offsets as *holes*.
4. It fills the holes with batches from other brokers (peers.py).

`storage/damage` defines terms such as *hole*, and does the file operations. `comparison/` finds replicas that are
intact, but have different records.

Damage on one replica must never remove a committed batch from another. That would happen if a damaged leader shortened
its log, because its followers would then truncate their logs too. So a damaged log keeps its start and its end, and
only refuses to read across a hole. The replica stays in the ISR, and no election is needed. The storage layer
guarantees all this by itself. This package's job is to get the records back.

Apache Kafka has no counterpart.
"""
