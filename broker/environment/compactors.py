"""Runs log compaction in a child process of the node.

Reading gigabytes record by record would starve the event loop of the GIL. So the node starts a child process
(`compaction_process.py`) that has a lower CPU priority, and is killed first if memory runs out. The child receives a
job and reports each finished segment; the caller swaps the segments into the log. When the node dies, the child reads
end of file and exits.

With simulated files and time, `local_compactor.py` does the same work without a child process.

Counterpart: the threads of LogCleaner.
"""

from __future__ import annotations

import signal
from typing import TYPE_CHECKING, Final, Protocol

from storage.compaction.job import CompactionJob, CompactionResult, Replacement

if TYPE_CHECKING:
    from broker.environment.child_process import ChildProcess
    from broker.environment.environment import Environment, Executor

type Report = Replacement | CompactionResult

COMMAND: Final = "compact-for-node"
"""The internal command that starts the compaction process."""


class CompactionError(Exception):
    """The compaction pass failed. Any compacted segments that the pass had reported before the failure are complete."""


class CompactorDiedError(CompactionError):
    """The compactor was killed during the pass."""


class CompactorUnavailableError(CompactionError):
    """The compaction process cannot be started. The problem is not specific to one log."""


class Compactor(Protocol):
    """Runs compaction passes, one at a time."""

    @property
    def is_gone(self) -> bool:
        """Whether the compactor's process has exited."""
        ...

    async def begin(self, job: CompactionJob) -> None: ...

    async def report(self) -> Report:
        """Waits for the running compaction pass to report progress, such as a finished segment. The last report of a
        pass is a CompactionResult. Raises CompactionError if the pass fails.
        """
        ...

    def limit(self, bytes_per_second: float) -> None:
        """Changes the I/O rate limit of the compaction pass, if one is running."""
        ...

    async def end(self) -> None:
        """Stops the compactor. Once this method has returned, the compactor no longer touches any log files."""
        ...


class CompactorProcess:
    def __init__(self, environment: Environment) -> None:
        self._executor: Executor = environment.executor
        self._child: ChildProcess | None = None

    @property
    def is_gone(self) -> bool:
        return self._child is not None and self._child.process.poll() is not None

    async def begin(self, job: CompactionJob) -> None:
        if self._child is None:
            from broker.environment.child_process import start_child_process  # Not every node compacts.

            try:
                self._child = await start_child_process(self._executor, COMMAND)
            except OSError as error:
                raise CompactorUnavailableError(f"the compaction process cannot be started: {error}") from None
        self._child.send(job)

    async def report(self) -> Report:
        assert self._child is not None
        try:
            report: Report | str = await self._child.receive()
        except ConnectionError:
            raise _exit_error(await self._child.wait()) from None
        if isinstance(report, str):
            raise CompactionError(report)
        return report

    def limit(self, bytes_per_second: float) -> None:
        if self._child is not None:
            self._child.send(bytes_per_second)

    async def end(self) -> None:
        if self._child is not None:
            await self._child.kill()


def _exit_error(code: int) -> CompactionError:
    if code >= 0:
        # It exits by itself only if a dependency is missing.
        return CompactorUnavailableError(f"the compaction process exited with {code}; see its standard error")
    hint = ", possibly by the OOM killer" if code == -signal.SIGKILL else ""
    return CompactorDiedError(f"the compaction process was killed by {signal.Signals(-code).name}{hint}")
