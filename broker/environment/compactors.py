"""Runs log compaction in a child process of the node.

Reading gigabytes record by record would starve the event loop of the GIL. So the node starts a child process
(`compaction_process.py`) with a lower CPU and memory priority. The child receives a job and reports each finished
segment; the caller swaps the segments into the log. Both ends send length-prefixed MessagePack frames over a socket
pair. When the node dies, the child reads end of file and exits.

With simulated files and time, `local_compactor.py` does the same in this process.

Counterpart: the threads of LogCleaner.
"""

from __future__ import annotations

import asyncio
import signal
import socket
import subprocess
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias

import msgspec

from broker.environment.child_process import start_child_process
from storage.compaction.job import LENGTH_BYTES, CompactionJob, CompactionResult, Replacement, frame_message

if TYPE_CHECKING:
    from broker.environment.environment import Environment, Executor

Report: TypeAlias = Replacement | CompactionResult

COMMAND: Final = "compact-for-node"
"""The internal command that starts the compaction process."""


class CompactionError(Exception):
    """The compaction pass failed. Segments that it had already reported are complete."""


class CompactorDiedError(CompactionError):
    """The compactor was killed during the pass."""


class CompactorUnavailableError(CompactionError):
    """No compactor can be started, for any log."""


class Compactor(Protocol):
    """Runs compaction passes, one at a time."""

    @property
    def is_gone(self) -> bool:
        """Whether it has died."""
        ...

    async def begin(self, job: CompactionJob) -> None: ...

    async def report(self) -> Report:
        """Returns the next report of the pass. It is over after a CompactionResult or CompactionError."""
        ...

    def limit(self, bytes_per_second: float) -> None:
        """Changes the I/O rate limit of the running pass, if there is one."""
        ...

    async def end(self) -> None:
        """Stops the compactor. After this returns, it no longer touches the files of a pass."""
        ...


class CompactorProcess:
    def __init__(self, environment: Environment) -> None:
        self._executor: Executor = environment.executor
        self._process: subprocess.Popen[bytes] | None = None
        self._reader: asyncio.StreamReader
        self._writer: asyncio.StreamWriter | None = None

    @property
    def is_gone(self) -> bool:
        return self._process is not None and self._process.poll() is not None

    async def begin(self, job: CompactionJob) -> None:
        if self._process is None:
            await self._start()
        assert self._writer is not None
        try:
            self._writer.write(frame_message(job))
            await self._writer.drain()
        except ConnectionError:
            raise await self._exit_error() from None

    async def _start(self) -> None:
        ours, theirs = socket.socketpair()
        with theirs:
            try:
                self._process = await self._executor.run(start_child_process, COMMAND, theirs)
            except OSError as error:
                ours.close()
                raise CompactorUnavailableError(f"the compaction process cannot be started: {error}") from None
        self._reader, self._writer = await asyncio.open_unix_connection(sock=ours)

    async def report(self) -> Report:
        try:
            length = int.from_bytes(await self._reader.readexactly(LENGTH_BYTES), "big")
            found: Report | str = _REPORTS.decode(await self._reader.readexactly(length))
        except (EOFError, ConnectionError):
            raise await self._exit_error() from None
        if isinstance(found, str):
            raise CompactionError(found)
        return found

    async def _exit_error(self) -> CompactionError:
        assert self._process is not None
        code = await self._executor.run(self._process.wait)
        if code >= 0:
            # It exits by itself only if a dependency is missing.
            return CompactorUnavailableError(f"the compaction process exited with {code}; see its standard error")
        name = signal.Signals(-code).name
        hint = ", possibly by the OOM killer" if code == -signal.SIGKILL else ""
        return CompactorDiedError(f"the compaction process was killed by {name}{hint}")

    def limit(self, bytes_per_second: float) -> None:
        if self._writer is not None:
            self._writer.write(frame_message(bytes_per_second))

    async def end(self) -> None:
        process = self._process
        if process is not None:
            process.kill()
            await self._executor.run(process.wait)
        if self._writer is not None:
            self._writer.close()


_REPORTS: Final = msgspec.msgpack.Decoder(Replacement | CompactionResult | str)
