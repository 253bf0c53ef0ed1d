"""Groups, transactions and share state: event-sourced state machines over internal topics.

`runtime/` runs a shard for each partition that this broker leads. A request reads the shard's state and returns
records, a reply and timers. The records are appended and then replayed into the state. The reply leaves when the high
watermark covers everything that it depends on. Sessions, timers and parked joins are soft state, and may be lost with
leadership. Losing leadership fails parked replies first, so no offset commit is acknowledged and then truncated.

A coordinator that is cut off does not hear of its successor. Its writes are never committed, but it could report old
offsets, and a transaction would copy records again. So it reports stable offsets (`require_stable`) only while all
in-sync replicas have just fetched. If one is silent, the active controller has to commit a record first
(`broker/cluster/metadata_freshness.py`).
"""
