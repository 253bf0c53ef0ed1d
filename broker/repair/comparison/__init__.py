"""Compares this broker's replicas with those of other brokers, and stores the differences that it has proven. Read
`rules.py` first.

    messages.py     the call between brokers
    rules.py        pure: which offsets may be compared, what counts as proof, and when a difference ends
    search.py       pure: narrows ranges with different digests down to an offset
    responder.py    reads the local replicas, for this broker and for others
    exchange.py     runs searches with another broker, many in each call
    scrub_pass.py   compares the logs that a pass of the scrubber has read
    differences.py  stores the differences, checks them again, and compares the rest of a log to resolve them
    service.py      compares the replicas that return

A *digest* is a checksum of the records in a range of offsets. The scrubber computes digests from the reads that it does
anyway (`storage/damage/digests.py`). The ranges ignore segment boundaries. A wide range consists of whole narrow
ranges, and its digest is the sum of their digests. So two replicas can be compared even if they have different
segments, or use ranges of different widths.

Different digests only show where to look. A difference is proven only by two different intact records at the same
committed offset, so a missing record is never reported as a difference. Nothing here changes a log.

A follower that rejoins its leader is compared without waiting for a scrub, starting with the last batch that it had
before. docs/internals/repair.md lists what is not compared.

When replicas differ, the operator chooses whose records to keep. Until then, both versions must survive. So any code
that could destroy a version first asks `ReplicaManager.find_difference`. The only exceptions are truncation and the
topic's own retention. `commands/clusters/operations/replica_copies.py` carries out the choice, and
`broker/backup/choices.py` applies it to the backup.

Apache Kafka has no counterpart.
"""
