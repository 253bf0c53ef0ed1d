"""Handles Kafka requests. Start with `api.py`, which lists the APIs. `handlers/` has a module for each API, and
`dispatch.py` calls the handlers.

A handler's return value determines when the connection's next request may start:

- A response or a future means that the request has taken effect. The next request starts immediately, so a long poll
  does not block a heartbeat.
- A coroutine means that the request has not taken effect yet. The next request starts only when the coroutine ends, so
  the batches of an idempotent producer cannot be reordered.

Kafka, by contrast, starts no request until it has sent the previous response. Where clients could notice the
difference, this broker waits too. For example, before it rejects a batch because of too few in-sync replicas, it waits
for the responses to the connection's earlier batches.

Several requests have a fast path or a cache, which ARCHITECTURE.md lists. When you change a general path, make sure
that its fast path still gives the same results.
"""
