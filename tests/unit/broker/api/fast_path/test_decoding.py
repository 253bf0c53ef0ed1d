"""A request that is decoded from the shared buffer reaches its handler just like one that is decoded from a copy."""

from __future__ import annotations

from random import Random

from broker.api.dispatch import LONG_REQUEST_BYTES, Dispatcher
from broker.network.server.connection import Connection
from broker.network.server.outcome import CloseConnectionError
from protocol.apis import APIS
from protocol.native import native
from tests.support.messages import mutated, random_message, same
from tests.support.needs import needs
from tests.support.wire import frame
from tests.unit.broker.mini_node import mini_node

API_AND_VERSION_BYTES = 4


def random_frames(random, served, version):
    for _ in range(3):
        request = random_message(random, served.request_class, version)
        data = frame(request, version, client_id=random.choice((None, "", "client", "\u00e4")))[4:]
        if len(data) < LONG_REQUEST_BYTES - 100:
            yield data
            for end in 20, len(data):  # The header is damaged as often as the body.
                yield data[:API_AND_VERSION_BYTES] + mutated(random, data[API_AND_VERSION_BYTES:end]) + data[end:]


def start(dispatcher, data, connection):
    """Returns what the handler gets, after the buffer has been used again, or why the connection is closed."""
    buffer = memoryview(bytearray(data))
    try:
        return dispatcher.start(buffer, connection)
    except CloseConnectionError as error:
        return str(error)
    finally:
        buffer[:] = bytes(len(data))


def handled(served, request, context, body_bytes, *_):
    return [request, context.client_id, context.correlation_id, body_bytes]


async def test_random_requests(tmp_path):
    needs(native is not None, "the C extension (ops/build_native.py)")
    random, copies, count = Random(1), [], 0
    async with mini_node(tmp_path) as node:
        fast, general = Dispatcher(node.services), Dispatcher(node.services)
        fast._handle = general._handle = handled
        start_from_copy = fast._start_from_copy
        fast._start_from_copy = lambda *arguments: copies.append(1) or start_from_copy(*arguments)
        connection = Connection(node.server, "PLAINTEXT")
        for key in sorted(fast.served.keys() & APIS.keys()):
            pair = fast.served[key], general.served[key]
            for served in pair:
                served.load()
                served.handle_fast_path = None
            for version in range(served.lowest, served.highest + 1):
                for each in pair:
                    each.decoder(version)
                general.served[key].request_tables[version - served.lowest] = None
                for data in random_frames(random, served, version):
                    assert same(start(fast, data, connection), start(general, data, connection)), data.hex()
                    count += 1
    assert count / 4 < len(copies) < count * 3 / 4
