"""The group, transaction and share coordinators: event-sourced state machines over internal topics.

Start with `runtime/shard.py`.

A shard is the state machine of one partition of an internal topic, such as `__consumer_offsets`. `runtime/` runs a
shard for each such partition that this broker leads. A request reads the shard's state and returns records, a reply and
timers. The records are appended and then replayed into the state. The reply is sent when the high watermark has passed
all records that the reply depends on. Sessions, timers and pending JoinGroup requests are soft state: they are kept
only in memory, and are lost with leadership. When a broker loses leadership, it first fails all pending replies, so no
offset commit is acknowledged and then truncated.

A broker that is cut off from the network does not learn that another broker has become the coordinator. Its writes do
no harm, because they are never committed. But it could return stale offsets, and a transaction would then process
records twice. So before a coordinator returns stable offsets (`require_stable`), it confirms that it still leads the
shard's partition. A recent fetch from every in-sync follower is normally proof enough. Without that proof, the broker
checks with the active controller that the broker's metadata is up to date (`broker/cluster/metadata_freshness.py`).
"""
