"""Compares this broker's replicas with those of other brokers, and stores the differences that it has proven. Read
`rules.py` first.

    messages.py     the call between brokers
    rules.py        pure: which offsets may be compared, what counts as proof, and when a difference ends
    search.py       pure: narrows ranges with different digests down to an offset
    responder.py    reads the local replicas, for this broker and for others
    exchange.py     runs searches with another broker, many in each call
    scrub_pass.py   compares the logs that a pass of the scrubber has read
    differences.py  stores the differences, checks them again, and compares the rest of a log before one ends
    service.py      compares the replicas that return

Digests only say where to look. The only proof is two different intact records at one committed offset, so a missing
record never raises the alarm, whatever has removed it. Nothing here changes a log.

Apache Kafka has no counterpart.
"""
