"""The server side of the node's connections. Start with `connection.py`, and then `listeners.py`.

Everything that can grow has a limit:

- Frames (`socket.request.max.bytes`).
- Request memory (`queued.max.request.bytes`).
- Each connection's pending responses and unsent bytes (`barnabas.connection.*`).
- The number and rate of connections (`max.connections*`, `max.connection.creation.rate`).
- Idle time (`connections.max.idle.ms`).
- The time that a slow sender may take (`limits.py`).

At a limit the server stops reading, rejects or disconnects. `reader.py` counts all input that a connection has
buffered, including the bytes inside the TLS layer.

Until a client is authenticated, it may use only the SASL APIs and ApiVersions. It must also authenticate within a time
limit (`handshake_queue.py`). Enforcing these rules costs nothing on plaintext listeners. When many clients log in at
once, `acceptor.py` empties the kernel's accept queue, and `handshake_queue.py` decides which TLS handshakes run first.

Fetched records in the page cache are sent with `sendfile`; `mincore` checks the cache first, so nothing waits for the
disk. Other data is read with `preadv(RWF_NOWAIT)`. If the file system or Python lacks that call, one of the log
directory's threads reads the data.

`login_state.py`, `admission.py` and `closing.py` define the states of a connection. `request_window.py` and `reader.py`
apply backpressure to one connection, and `request_memory.py` applies it to the whole node. `overflow.py` decides which
large request may be read while the node's request memory is full. `broker/node/saturation.py` reports a lasting
shortage of resources.
"""
