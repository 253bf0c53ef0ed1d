"""The process of a test node.

The node's standard input is one end of a socket pair, the control channel. The process that runs the tests (the test
process) first sends the node's configuration over that channel. Later it passes a new socket over the channel for each
request of the test API. There is no other way to reach the test API: no configuration key, variable or port enables it.

The node deletes its files and exits when the channel closes. The node also watches for the exit of the test process,
because a child of that process could keep the channel open.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import shutil
import signal
import socket
from contextlib import closing, suppress
from typing import Any, Final, NoReturn, get_args

import msgspec

from barnabas.test_node.errors import ConversionError, InvalidRequestError
from barnabas.test_node.links import LinkLoop
from barnabas.test_node.node import TestedNode
from barnabas.testing.encoding import LENGTH_BYTES, TOKEN, frame
from barnabas.testing.messages import Request, Start, Stop
from broker.environment.errors import StartupError
from config.definition import ConfigError
from protocol.errors import ApiError, StorageError

CHANNEL: Final = 0
PARENT_CHECK_INTERVAL_S: Final = 1.0
REMOVALS_MAX: Final = 100
"""The maximum number of attempts to delete the node's files.

One attempt may not be enough, because the node's threads may still be creating files.
"""
_REQUESTS: Final = {request.__name__: request for request in get_args(Request)}
_STOPPED: Final = {"result": None}

logger = logging.getLogger(__name__)


def run() -> int:
    """Runs a test node until the tests are finished. Returns the process's exit code."""
    channel = socket.socket(fileno=CHANNEL)
    channel.setblocking(True)  # Under gevent, the tests create it non-blocking.
    start = _first_request(channel)
    if start is None:
        return 0
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, lambda *_: _leave(start.directory))
    with asyncio.Runner(loop_factory=LinkLoop) as runner:
        runner.run(_Process(channel, start).run())
    return 0


def _first_request(channel: socket.socket) -> Start | None:
    """Reads the `Start` request from the channel. Returns None if the test process has exited."""
    length = channel.recv(LENGTH_BYTES, socket.MSG_WAITALL)
    data = channel.recv(int.from_bytes(length, "big"), socket.MSG_WAITALL) if length else b""
    if not data:
        return None
    request = _decode_request(data)
    assert isinstance(request, Start)
    return request


class _Process:
    def __init__(self, channel: socket.socket, start: Start) -> None:
        self._channel = channel
        self._start = start
        self._requests: set[asyncio.Task[None]] = set()
        self._is_stopping = False

    async def run(self) -> None:
        loop = asyncio.get_running_loop()
        assert isinstance(loop, LinkLoop)
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            loop.add_signal_handler(number, _leave, self._start.directory)
        self._check_parent()
        loop.add_reader(self._channel, self._take_connection)
        try:
            self._tested = TestedNode(self._start, loop)
            response: dict[str, Any] = {"result": await self._tested.start()}
        except (ConfigError, StartupError, StorageError, OSError) as error:
            response = {"failure": f"the broker cannot start: {error}"}
        self._channel.sendall(_encode_response(response))
        if "result" in response:
            await self._tested.node.failed.wait()
            if not self._is_stopping:
                os._exit(1)  # The node has logged the reason.
        await loop.create_future()

    def _take_connection(self) -> None:
        """Receives the socket for one request from the control channel, or handles the closing of that channel."""
        try:
            data, descriptors, _, _ = socket.recv_fds(self._channel, 1, 1)
        except OSError:
            data, descriptors = b"", []
        if not data:
            _leave(self._start.directory)
        for descriptor in descriptors:
            request = asyncio.ensure_future(self._serve(socket.socket(fileno=descriptor)))
            self._requests.add(request)
            request.add_done_callback(self._requests.discard)

    async def _serve(self, connection: socket.socket) -> None:
        reader, writer = await asyncio.open_unix_connection(sock=connection)
        outcome = None
        with suppress(EOFError, OSError):  # A test may end in the middle of its request.
            with closing(writer):
                writer.write(TOKEN)
                length = int.from_bytes(await reader.readexactly(LENGTH_BYTES), "big")
                outcome = await self._outcome(await reader.readexactly(length))
                writer.write(_encode_response(outcome))
            await writer.wait_closed()
        if outcome is _STOPPED:
            os._exit(0)

    async def _outcome(self, data: bytes) -> dict[str, Any]:
        """Handles one encoded request and returns its result or failure. Even an invalid request gets a response,
        because the node must keep serving other tests.
        """
        try:
            request = _decode_request(data)
            if isinstance(request, Stop):
                self._is_stopping = True
                asyncio.get_running_loop().remove_reader(self._channel)  # EOF on the channel would delete the data.
                await self._tested.node.stop()
                return _STOPPED
            return {"result": await self._tested.handle(request)}
        except ApiError as error:
            return {"failure": f"{error.code.name}: {error.message or error.code.message}"}
        except (InvalidRequestError, ConversionError, StartupError, OSError) as error:
            return {"failure": str(error)}
        except Exception as error:
            logger.exception("a request of the test API failed")
            return {"failure": f"the node cannot do this: {error!r}"}

    def _check_parent(self) -> None:
        if os.getppid() != self._start.parent:
            _leave(self._start.directory)
        asyncio.get_running_loop().call_later(PARENT_CHECK_INTERVAL_S, self._check_parent)


def _decode_request(data: bytes) -> Request:
    name, fields = json.loads(data)  # msgspec's own parser refuses an infinite delay.
    request: Request = msgspec.convert(fields, _REQUESTS[name], str_keys=True)
    return request


def _encode_response(response: dict[str, Any]) -> bytes:
    return frame(msgspec.json.encode(response))


def _leave(directory: str) -> NoReturn:
    """Removes the node's files and ends the process. The last node of a cluster also removes the cluster's folder."""
    for _ in range(REMOVALS_MAX):
        shutil.rmtree(directory, ignore_errors=True)
        if not os.path.exists(directory):
            break
    with suppress(OSError):
        os.rmdir(os.path.dirname(directory))
    os._exit(0)
