"""The active controller, which makes the cluster's decisions. Most decisions are made by pure functions, which turn a
view of the cluster and a request into metadata records and a response. Read `controller.py` first, then `view.py`.

The controller detects the failure of a broker in one of two ways:

- If the broker's heartbeat connection breaks, the controller connects to the broker's listener. A refused connection
  means that the process is gone, and the broker is fenced immediately (`broker_monitor.py`).
- A hung or unreachable broker is fenced only when its session expires, as in Kafka. The controller cannot tell a power
  failure from a network partition. In a network partition, the broker may still be acting as a leader.

Fencing is a committed record, so fencing a live broker by mistake costs time but never data.

A restarted broker need not wait for its old session to expire if two conditions hold. The old heartbeat connection must
be broken, and the new process must have the same log directories. The new process has locked these directories, so the
old one cannot still be using them.
"""
