"""KRaft, Apache Kafka's Raft protocol, as a pure state machine.

The controllers use it to elect a leader and replicate the metadata log; brokers follow as observers. Start at
`quorum.py`: `step(event, now) -> effects`. The order of the effects is the durability contract: the quorum-state file
is on disk before a vote or an epoch is sent, and the log is synced before its end offset counts towards a commit.
`driver.py` performs the effects. Only `driver.py`, `syncing.py` and `listeners.py` use asyncio.

Syncs are batched (group commit): only one runs at a time, and it covers everything appended before it began. In a
quorum of one, an idle controller's NoOpRecord does not start a sync at once. The sync is delayed for up to five
seconds, in case later records start one sooner.

A removed voter can still start an election until it knows that its removal is committed. This matters if no other node
has the record of its removal yet. The removed voter's log is then the longest, so no other node can win. An Apache
Kafka quorum is stuck in that case.

`tests/unit/raft` runs quorums of one to five members under random faults and checks Raft's guarantees. Planted bugs
show that these checks can fail.
"""
