"""The active controller, which makes the cluster's decisions. Most are pure functions that turn a view of the cluster
and a request into metadata records and a response. Read `controller.py` first, then `view.py`.

Failure detection. When a broker's heartbeat connection breaks, the controller connects to that broker's listener. A
refused connection means that the process is gone, and the broker is fenced immediately (`broker_monitor.py`). A hung or
unreachable broker keeps its session, as in Kafka, because a power failure looks the same as a network partition, in
which the broker may still be leading. Fencing is a committed record, so a false alarm costs time but never data.

A restarted broker may register before its old session has expired, if the old connection is broken and the broker has
the same log directories. The directories are locked, so the old process cannot still be using them.
"""
