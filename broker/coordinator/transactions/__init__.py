"""The transaction coordinator, and the partition leaders' part in transactions. Start with `transaction.py`.

A transaction ends in these steps:

1. On EndTxn, the coordinator appends its decision to its log: PREPARE_COMMIT or PREPARE_ABORT.
2. Once that record is replicated, the coordinator sends markers to the partition leaders. It also responds to EndTxn,
   unless the response must wait for disk syncs (`partition_checks.py`).
3. Once all markers are written, the coordinator appends COMPLETE_COMMIT or COMPLETE_ABORT.

The functions in `decisions.py` are pure. They take the state of a transactional id and a request, and return the next
state or an error. The next state takes effect only when its record is appended. So a failed append changes nothing, and
does not use up a producer epoch.

`marker_sender.py` sends markers only after the decision is replicated, even after a failover. It resends the markers
until each leader has answered or the partition is deleted.

The first records of a transaction in a partition must be verified with the coordinator (`transaction_verifier.py`). The
partition's log issues a token (a verification guard) before the coordinator is asked, and the append must present that
token. A marker that is written in between invalidates the token.
"""
