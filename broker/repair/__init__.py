"""Finds damage in this broker's replicas, and repairs it from the other replicas.

    scrubber ----------------+
    readers, cleaner, backup +-> service -> segment_checks -> holes -> log_repair <- peers
    loading a log -----------+

The rule: damage on one replica never removes a committed batch from another, and the damaged one gets it back. Its
first half does not depend on this package: a log keeps its start and its end, and refuses to read across a hole
(`storage/damage/holes.py`). So the replica stays in the ISR, and no election is needed.
Apache Kafka has no counterpart.
"""
