"""The active controller: pure functions from a view of the cluster and a request to records and a response.

Losing a broker. When the connection of a broker's heartbeats breaks, the controller tries that broker's listener. If it
refuses the connection, no process is there, and the controller fences the broker at once (`broker_monitor.py`). Silence
proves nothing: a broker that hangs or is cut off keeps its session, as in Kafka. An unreachable host proves nothing
either, because a machine without power and one without a cable look the same, and the second may still be leading.
Fencing is a record, and an election needs its majority, so a false alarm costs time and never records.

A broker that registers while its old session lasts is let in if the old connection is broken and it has the same log
directories, which are locked.
"""
