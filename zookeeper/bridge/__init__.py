"""Keeps the nodes that Apache Kafka had in ZooKeeper true to a cluster that needs none, and does what tools want there.

    cluster ─ reading.py ──→ Snapshot ─┐ brokers.py    ┌─→ changes ─ session.py ─→ ZooKeeper
                                       ├─ topics.py ───┤
    ZooKeeper ─ watching.py ─→ Tree ───┘ configs.py    └─→ wishes ── admin_requests.py →  cluster
                                         elections.py, all of them pure

Everything that a bridge knows stands in the cluster or in ZooKeeper, so it can end at any moment, and another one goes
on. What tells a tool's change from an old copy is `SEEN`, a second copy of what the bridge has taken note of.
"""
