"""Runs a cluster command against a `VirtualCluster`.

A command blocks, so it gets a thread. That thread and the event loop take turns, so a seed still decides the whole run.
"""

import asyncio
import io
import json
import threading
import time
from contextlib import ExitStack, redirect_stderr, redirect_stdout
from contextvars import ContextVar
from queue import SimpleQueue
from types import SimpleNamespace
from typing import NamedTuple
from unittest.mock import patch

from client.client import Client
from client.reader import Reader
from commands.main import main
from tests.support.virtual_cluster import PORT

_command_thread = ContextVar("command_thread", default=None)
"""The threads of `Client.map` inherit it."""


class CommandResult(NamedTuple):
    code: int
    rows: list
    stderr: str


class _CommandThread(threading.Thread):
    def __init__(self, function):
        super().__init__(daemon=True)
        self._function = function
        self._calls, self._results = SimpleQueue(), SimpleQueue()
        self._outcome = None

    def run(self):
        _command_thread.set(self)
        try:
            self._outcome = self._function()
        except BaseException as error:
            self._outcome = error
        self._calls.put(None)

    def call(self, function, *arguments):
        """Lets the event loop await the function."""
        self._calls.put((function, arguments))
        if isinstance(result := self._results.get(), Exception):
            raise result
        return result

    async def serve(self):
        self.start()
        while (call := self._calls.get()) is not None:
            try:
                self._results.put(await call[0](*call[1]))
            except OSError as error:
                self._results.put(error)
        self.join()
        if isinstance(self._outcome, BaseException):
            raise self._outcome
        return self._outcome


class _Socket:
    def __init__(self, thread, address, timeout_s):
        self._thread, self._timeout_s = thread, timeout_s
        self._reader, self._writer = self._wait(asyncio.open_connection, address.host, address.port)

    def _wait(self, function, *arguments):
        async def run():
            async with asyncio.timeout(self._timeout_s):
                result = function(*arguments)
                return await result if asyncio.iscoroutine(result) else result

        return self._thread.call(run)

    def settimeout(self, timeout_s):
        self._timeout_s = timeout_s

    def send(self, data):
        self._wait(self._writer.write, bytes(data))
        return len(data)

    def recv(self, size):
        return self._wait(self._reader.read, size)

    def fileno(self):
        return id(self)

    def close(self):
        self._wait(self._writer.close)


class _Poll(list):
    """Reports every socket as readable, so that the reader waits for a response in `recv`, in virtual time."""

    def register(self, descriptor, events):
        self.append((descriptor, events))

    def poll(self, timeout_ms):
        if not self:
            time.sleep(timeout_ms / 1000)
        return self


def suspend_for(function):
    """Suspends the calling command until the event loop has awaited `function`, which may run other commands."""
    return _command_thread.get().call(function)


async def run_command(cluster, *words):
    """The command opens no real socket."""
    bootstrap = ",".join(f"{each.host}:{PORT}" for each in cluster.machines)
    output, errors = io.StringIO(), io.StringIO()
    with patch("commands.client.main.prepare"), redirect_stdout(output), redirect_stderr(errors):
        code = await run_blocking(cluster, lambda: main([*map(str, words), "--json", "-b", bootstrap]))
    return CommandResult(code, [json.loads(each) for each in output.getvalue().splitlines()], errors.getvalue())


async def run_blocking(cluster, function):
    """Returns the result of a function whose `Client`s use the cluster's network and time."""
    thread, real_monotonic = _CommandThread(function), time.monotonic

    def monotonic():
        return cluster.loop.now if _command_thread.get() else real_monotonic()

    # The patches also reach other threads, such as an earlier test's console poller. Those must not share the queues.
    def sleep(seconds, real_sleep=time.sleep):
        return thread.call(asyncio.sleep, seconds) if _command_thread.get() else real_sleep(seconds)

    def open_connection(address, left):
        if not _command_thread.get():
            raise ConnectionRefusedError
        return _Socket(thread, address, left())

    with ExitStack() as stack:
        for each in (
            patch("socket.socket.connect", side_effect=AssertionError("a real connection")),
            patch("client.connection.open_connection", open_connection),
            patch("client.connection.Connection.was_closed_while_idle", lambda self: self._socket._reader.at_eof()),
            patch("client.connection.read_tcp_info", return_value=None),
            patch("client.client.run_in_parallel", lambda jobs: [job() for job in jobs]),
            patch("client.reader.run_in_parallel", lambda jobs: [job() for job in jobs]),
            patch("client.reader.select", SimpleNamespace(poll=_Poll, POLLIN=1)),
            patch.dict(Client.__init__.__kwdefaults__, clock=monotonic, sleep=sleep),
            patch.object(
                Reader.__init__,
                "__defaults__",
                tuple(monotonic if each is real_monotonic else each for each in Reader.__init__.__defaults__),
            ),
            patch.multiple(time, monotonic=monotonic, sleep=sleep),
        ):
            stack.enter_context(each)
        return await thread.serve()
