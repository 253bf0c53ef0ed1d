"""A request that is still running when the server stops is no bug."""

import asyncio

from gateway.http import server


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
