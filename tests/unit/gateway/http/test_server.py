"""The gateway's servers share the limit on open files, and stop without a traceback."""

import asyncio

import pytest

from gateway.http import server


@pytest.mark.parametrize(
    ("descriptors", "wanted", "expected"),
    [
        (1_048_576, [200, 4000, 4000], [200, 4000, 4000]),
        (8192, [200, 4000, 4000], [200, 2972, 2972]),
        (1024, [200, 4000, 4000], [200, 284, 284]),
        (1024, [200, 200, 4000], [200, 200, 368]),
        (400, [200, 4000, 4000], [200, 50, 50]),
        (256, [200, 4000, 4000], [64, 64, 64]),
        (1024, [4000], [768]),
        (256, [200], [192]),
    ],
)
def test_all_listeners_together_leave_a_quarter_of_the_descriptors(descriptors, wanted, expected, caplog):
    with server.listen("127.0.0.1", 0) as bound:
        listeners = [server.Listener(bound, None, connections_max=each) for each in wanted]
        assert [each.connections_max for each in server._within(listeners, descriptors)] == expected
    assert ("ulimit -Hn" in caplog.text) == (expected != wanted)


async def test_a_cancelled_request_logs_no_traceback(monkeypatch, caplog):
    monkeypatch.setattr(server, "STOP_S", 0.01)
    has_begun = asyncio.Event()

    async def hang(scope, receive, send):
        has_begun.set()
        await asyncio.Event().wait()

    with server.listen("127.0.0.1", 0) as bound:
        running = server.Server(server.Listener(bound, hang))
        serving = asyncio.create_task(running.serve([bound]))
        reader, writer = await asyncio.open_connection(*bound.getsockname())
        writer.write(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
        await has_begun.wait()
        running.should_exit = True
        await serving
        await reader.read()
        writer.close()
    assert "Cancel 1 running task" in caplog.text and "Traceback" not in caplog.text
