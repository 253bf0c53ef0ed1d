"""Handles Kafka requests. Start with `api.py`, which lists the APIs. `dispatch.py` runs them, and `handlers/` has a
module for each.

A handler's return value determines when the connection's next request may start: immediately if it returns a response
or a future (the request has taken effect), and only when the coroutine ends if it returns a coroutine. So batches of an
idempotent producer cannot be reordered, and a long poll does not block a heartbeat. Kafka starts no request until the
previous response is sent. Where clients could notice the difference, this broker behaves like Kafka: a batch with too
few in-sync replicas waits instead of failing while earlier batches of its connection wait for replication.

Besides Produce and Fetch, these requests have a fast path or a cache inside their general path: OffsetCommit,
OffsetFetch, ConsumerGroupHeartbeat, Metadata, ListOffsets and ApiVersions. A follower's appends, coordinator writes and
transaction markers have one too. When you change a general path, make sure that its fast path still gives the same
results.
"""
