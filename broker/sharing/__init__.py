"""The partition leader's side of share groups (KIP-932). It decides which records are delivered to which member.

Read `runs.py` first, then `share_partition.py`.

A share partition is one partition as one share group consumes it. `runs.py`, `in_flight.py` and `acquisition.py` are
its pure state machine. `share_partition.py` does the state machine's I/O: it reads the log, writes to the share
coordinator and keeps the timer. `manager.py` has the share partitions and sessions of a broker. The node imports only
`sharing.py` and `context.py`; the rest loads on first use.
"""
