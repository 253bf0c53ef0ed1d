"""The server side of the node's connections. Start with `connection.py`, and then `listeners.py`.

Everything that can grow has a limit: frames (`socket.request.max.bytes`), request memory (`queued.max.request.bytes`),
pending responses and unsent bytes per connection (`barnabas.connection.*`), the number and rate of connections
(`max.connections*`, `max.connection.creation.rate`), idle time (`connections.max.idle.ms`) and slow senders
(`limits.py`). At a limit the server stops reading, rejects or disconnects. `reader.py` counts all input that a
connection has buffered, including the bytes inside the TLS layer.

Until a client is authenticated, it may use only the SASL APIs and ApiVersions. It must also authenticate within a time
limit (`handshake_queue.py`). These checks cost nothing on plaintext listeners. When many clients log in at once,
`acceptor.py` empties the kernel's accept queue, and `handshake_queue.py` decides which TLS handshakes run first.

Fetched records in the page cache are sent with `sendfile`; `mincore` checks the cache first, so nothing waits for the
disk. Other data is read with `preadv(RWF_NOWAIT)` or, if the file system or Python lacks that, on a thread of the log
directory.

`login_state.py`, `admission.py` and `closing.py` have the states of a connection. Backpressure comes from
`request_window.py` and `reader.py` for one connection, from `request_memory.py` for the node, and from `overflow.py`
while that memory is full. `broker/node/saturation.py` reports a lasting shortage.
"""
