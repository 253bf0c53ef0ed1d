"""The leader's half of share groups (KIP-932): which records of a partition are handed out, and to which member.

`runs.py`, `in_flight.py` and `acquiring.py` are the pure state machine of one share partition. `share_partition.py` is
its shell: it reads the log, writes to the share coordinator and keeps the timer of the locks. `manager.py` has the
share partitions and sessions of a broker. The node knows only `sharing.py`, which imports the rest on first use.
"""
