"""KRaft, Apache Kafka's Raft protocol, as a pure state machine.

The controllers use it to elect a leader and replicate the metadata log; brokers follow as observers. Start reading at
`quorum.py`. Its `step(event, now)` does no I/O, but returns a list of *effects*, such as "write this file" or "send
this request". `driver.py` performs them. Only `driver.py`, `syncing.py` and `listeners.py` use asyncio.

Durability depends on the order of the effects. The quorum-state file is on disk before a vote or an epoch is sent, and
the log is synced before its end offset counts towards a commit.

Syncs are batched (group commit): only one runs at a time, and it covers everything appended before it began. In a
single-voter quorum, an idle controller's NoOpRecords wait up to five seconds for a sync. That lets them share a sync
with later records.

Unlike in Apache Kafka, a removed voter may still start an election until it knows that its removal is committed.
`Quorum.may_start_election` explains why.

`tests/unit/raft` runs quorums of one to five members under random faults and checks Raft's guarantees. Planted bugs
show that these checks can fail.
"""
