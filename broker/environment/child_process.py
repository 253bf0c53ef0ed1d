"""The child processes of a node, which run this program with an internal command.

The child's standard input is a socket, which carries messages both ways (`common/channel.py`). When either process
exits, the other process reads end-of-file from the socket.
"""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
import sys
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from broker.environment.program import ENTRY
from common.channel import DESCRIPTORS_PER_GROUP, HEADER, decode_message, encode_message

if TYPE_CHECKING:
    from broker.environment.environment import Executor
    from storage.files import File

_RECEIVE_BYTES: Final = 256 * 1024
_CLOSED: Final = object()


async def start_child_process(
    executor: Executor, command: str, inherited: Sequence[int] = (), defaults: Mapping[str, str] | None = None
) -> ChildProcess:
    """Starts a child process for the internal `command`. Raises OSError.

    The child inherits the file descriptors in `inherited`. `defaults` has environment variables for the child. Each is
    used only if the node's own environment does not set that variable.
    """
    ours, theirs = socket.socketpair()
    with theirs:
        try:
            return ChildProcess(executor, await executor.run(_spawn, command, theirs, inherited, defaults), ours)
        except BaseException:
            ours.close()
            raise


def _spawn(
    command: str, channel: socket.socket, inherited: Sequence[int], defaults: Mapping[str, str] | None
) -> subprocess.Popen[bytes]:
    # The child must be able to import the same modules, and the program may have extended sys.path.
    path = os.pathsep.join(os.path.abspath(each) for each in sys.path if each)
    return subprocess.Popen(
        [sys.executable, "-P", str(ENTRY), command],
        env={**(defaults or {}), **os.environ, "PYTHONPATH": path},
        stdin=channel.fileno(),
        stdout=subprocess.DEVNULL,
        pass_fds=inherited,
        start_new_session=True,  # Ctrl-C in a terminal is for the node.
    )


class ChildProcess:
    """A running child process. The node exchanges messages with it over a non-blocking socket."""

    def __init__(self, executor: Executor, process: subprocess.Popen[bytes], channel: socket.socket) -> None:
        self.process = process
        self._executor = executor
        self._socket = channel
        self._loop = asyncio.get_running_loop()
        self._outgoing: deque[tuple[memoryview, list[int]]] = deque()
        self._incoming = bytearray()
        self._received: asyncio.Queue[Any] = asyncio.Queue()
        self._is_closed = False
        self.on_message: Callable[[Any], None] = self._received.put_nowait
        """Called with each message from the child. By default it queues the message for `receive`."""
        self.on_broken: Callable[[], None] = lambda: None
        """Called when the child has closed its end of the socket, normally by exiting."""
        channel.setblocking(False)
        self._loop.add_reader(channel.fileno(), self._read)

    def send(self, message: object, files: Sequence[File | socket.socket] = ()) -> None:
        """Queues a message for sending to the child, together with the descriptors of `files`. Drops the message if the
        socket to the child is closed.

        Raises OSError if one of `files` is closed, or if the node has run out of file descriptors.
        """
        if self._is_closed:
            return
        data = encode_message(message)
        descriptors = _duplicate(files)
        if not self._outgoing:
            self._loop.add_writer(self._socket.fileno(), self._write)
        self._outgoing.append((memoryview(HEADER.pack(len(data), len(descriptors))), []))
        for start in range(0, len(descriptors), DESCRIPTORS_PER_GROUP):
            self._outgoing.append((memoryview(b"\0"), descriptors[start : start + DESCRIPTORS_PER_GROUP]))
        self._outgoing.append((memoryview(data), []))

    async def receive(self) -> Any:
        """Waits for the next message from the child, and returns it. Raises ConnectionError if the socket to the child
        is closed and all messages have been read."""
        if (message := await self._received.get()) is _CLOSED:
            self._received.put_nowait(_CLOSED)
            raise ConnectionError("it has exited")
        return message

    def close(self) -> None:
        """Closes the socket to the child, which tells the child to exit."""
        if not self._is_closed:
            self._is_closed = True
            self._loop.remove_reader(self._socket.fileno())
            self._loop.remove_writer(self._socket.fileno())
            self._socket.close()
            while self._outgoing:
                _close_all(self._outgoing.popleft()[1])
            self._received.put_nowait(_CLOSED)

    async def wait(self) -> int:
        return await self._executor.run(self.process.wait)

    async def kill(self) -> int:
        """Kills the child, waits until it has exited, and returns its exit code."""
        self.process.kill()
        self.close()
        return await self.wait()

    def _break(self) -> None:
        self.close()
        self.on_broken()

    def _write(self) -> None:
        while self._outgoing:
            data, descriptors = self._outgoing[0]
            try:
                sent = socket.send_fds(self._socket, [data], descriptors) if descriptors else self._socket.send(data)
            except BlockingIOError:
                return
            except OSError:
                self._break()
                return
            _close_all(descriptors)
            if sent < len(data):
                self._outgoing[0] = (data[sent:], [])
            else:
                self._outgoing.popleft()
        self._loop.remove_writer(self._socket.fileno())

    def _read(self) -> None:
        try:
            data = self._socket.recv(_RECEIVE_BYTES)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._break()
            return
        incoming = self._incoming
        incoming += data
        while len(incoming) >= HEADER.size and len(incoming) >= (end := HEADER.size + HEADER.unpack_from(incoming)[0]):
            try:
                message = decode_message(incoming[HEADER.size : end])
            except Exception:
                self._break()  # Otherwise the owner would wait forever.
                raise
            del incoming[:end]
            self.on_message(message)


def _duplicate(files: Sequence[File | socket.socket]) -> list[int]:
    """Duplicates the files' descriptors, for sending them to the child.

    Duplicates are needed because the originals might be closed before the message is sent. Their descriptor numbers
    could then belong to other files.
    """
    descriptors: list[int] = []
    try:
        for file in files:
            descriptors.append(os.dup(file.fileno()))
    except OSError:
        _close_all(descriptors)
        raise
    return descriptors


def _close_all(descriptors: list[int]) -> None:
    for descriptor in descriptors:
        os.close(descriptor)
