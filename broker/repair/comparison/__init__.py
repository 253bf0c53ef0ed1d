"""Compares this broker's replicas with those of other brokers, and stores the differences that it has proven. Read
`rules.py` first.

    messages.py     the messages that brokers exchange to compare replicas
    rules.py        pure: which offsets may be compared, what counts as proof, and when a difference is gone
    search.py       pure: narrows ranges with different digests down to an offset
    responder.py    reads the local replicas, for this broker and for others
    exchange.py     runs searches with another broker, many in each call
    scrub_pass.py   compares the logs that a pass of the scrubber has read
    differences.py  stores and rechecks each difference; once it is gone, compares the rest of the log
    service.py      answers other brokers, and compares followers that have rejoined their leader

A *digest* is a checksum of the records in a range of offsets. The scrubber computes digests from the reads that it does
anyway (`storage/damage/digests.py`). The ranges ignore segment boundaries, so replicas with different segments can be
compared. Replicas may also use ranges of different widths, because digests add up. For example, the digest of offsets
0-1023 is the sum of the digests of 0-511 and 512-1023.

Different digests only show where to look. A difference is proven only by two different intact records at the same
committed offset, so a missing record is never reported as a difference. Nothing here changes a log.

When a follower rejoins its leader, their logs are compared without waiting for a scrub. The comparison starts at the
follower's last batch from before it rejoined. docs/internals/repair.md lists what is not compared.

When replicas differ, the operator chooses whose records to keep. Until then, both versions must survive. So any code
that could destroy a version first asks `ReplicaManager.find_difference`. The only exceptions are truncation and the
topic's own retention. `commands/client/operations/replica_copies.py` carries out the choice, and
`broker/backup/choices.py` applies it to the backup.

Apache Kafka has no counterpart.
"""
