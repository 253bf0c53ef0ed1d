"""Handles Kafka requests. Start with `api.py`, which lists the APIs. `dispatch.py` runs them, and `handlers/` has a
module for each.

A handler's return value determines when the connection's next request may start. After a response or a future, the
request has taken effect, so the next one starts immediately. After a coroutine, the next request starts only when the
coroutine ends. So batches of an idempotent producer cannot be reordered, and a long poll does not block a heartbeat.
Kafka starts no request until the previous response is sent. Where clients could notice the difference, this broker
behaves like Kafka. For example, a batch for a partition with too few in-sync replicas is not rejected until the earlier
batches on the same connection have their responses.

Besides Produce and Fetch, these requests have a fast path or a cache inside their general path: OffsetCommit,
OffsetFetch, ConsumerGroupHeartbeat, Metadata, ListOffsets and ApiVersions. A follower's appends, coordinator writes and
transaction markers have a fast path too. When you change a general path, make sure that its fast path still gives the
same results.
"""
