"""Who does passes of compaction for a node: a process beside it.

Reading gigabytes, record by record, would keep the interpreter from the event loop. So a node starts a process of its
own for it (`compaction_process.py`), with less claim to processors and memory than the node has. It is told a job, and
reports each finished segment; what the log makes of that is up to whoever asked. Both ends send frames of MessagePack,
each behind its length, over a pair of sockets. When the node is gone, by whatever death, the process reads the end of
its input, and ends.

Where files and time are not those of the host, `local_compactor.py` does the same in this process.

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
from storage.compaction.job import LENGTH_BYTES, CompactionJob, CompactionResult, Replacement, framed

if TYPE_CHECKING:
    from broker.environment.environment import Environment, Executor

Report: TypeAlias = Replacement | CompactionResult

COMMAND: Final = "compact-for-node"
"""What tells the entry to be this process. No user ever types it."""


class CompactionError(Exception):
    """The pass has come to nothing. What it had reported before is finished."""


class CompactorDiedError(CompactionError):
    """Something has ended whoever was doing the pass."""


class CompactorUnavailableError(CompactionError):
    """Nobody can be found to do passes, whatever the log."""


class Compactor(Protocol):
    """Does passes over logs, one at a time."""

    @property
    def is_gone(self) -> bool:
        """Whether something has ended it."""
        ...

    async def begin(self, job: CompactionJob) -> None: ...

    async def report(self) -> Report:
        """Returns the next report of the pass. It is over after a CompactionResult or CompactionFailed."""
        ...

    def limit(self, bytes_per_second: float) -> None:
        """Changes how fast the pass may go. Before one has begun, this does nothing."""
        ...

    async def end(self) -> None:
        """Stops everything. When this returns, nothing is at work any more on the files of a pass."""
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
            self._writer.write(framed(job))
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
                raise CompactorUnavailableError(f"the process for it cannot be started: {error}") from None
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
            # It ends by itself only where something that it needs is not there.
            return CompactorUnavailableError(
                f"the process for it has ended with {code}, and its standard error output says why"
            )
        name = signal.Signals(-code).name
        hint = ", as the kernel does where memory runs out" if code == -signal.SIGKILL else ""
        return CompactorDiedError(f"the process that read it was killed by {name}{hint}")

    def limit(self, bytes_per_second: float) -> None:
        if self._writer is not None:
            self._writer.write(framed(bytes_per_second))

    async def end(self) -> None:
        process = self._process
        if process is not None:
            process.kill()
            await self._executor.run(process.wait)
        if self._writer is not None:
            self._writer.close()


_REPORTS: Final = msgspec.msgpack.Decoder(Replacement | CompactionResult | str)
