"""The handle of an injected fault."""

from __future__ import annotations

import inspect
import os
import warnings
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from .arguments import check_arguments
from .errors import BrokerError, UnusedFaultWarning
from .messages import Fault
from .waiting import Deadline, Meanwhile, Steps, run_async, run_blocking

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.


class InjectedFault:
    """A fault from `fail`, `delay` or `disconnect`. It counts the requests that it has affected, on all nodes."""

    def __init__(self, fault: Fault, directories: Sequence[Path], find_misspelling: Callable[[], str | None]) -> None:
        self._fault = fault
        self._files = [each / fault.hits_file for each in directories]
        self._find_misspelling = find_misspelling
        self._earlier_hits = 0
        self._place = _find_caller()

    @property
    def hits(self) -> int:
        """The number of requests that the fault has affected so far."""
        hits = self._earlier_hits
        for file in self._files:
            with suppress(FileNotFoundError):
                hits += file.stat().st_size
        return hits

    def wait(self, hits: int = 1, *, timeout: float = 10.0, meanwhile: Meanwhile = None) -> None:
        """Waits until the fault has affected `hits` requests in all. Raises TimeoutError."""
        run_blocking(self._until_hits(hits, timeout), meanwhile, "wait_async")

    async def wait_async(self, hits: int = 1, *, timeout: float = 10.0, meanwhile: Meanwhile = None) -> None:
        """The form of `wait` for coroutines."""
        await run_async(self._until_hits(hits, timeout), meanwhile)

    def __repr__(self) -> str:
        return f"<{self._description}: {self.hits} hit(s)>"

    @check_arguments
    def _until_hits(self, hits: int, timeout: float) -> Steps[None]:
        def find_problem() -> str | None:
            return None if (found := self.hits) >= hits else f"{self._description} has {found} of {hits} hit(s)"

        try:
            yield from Deadline(timeout).until(find_problem)
        except TimeoutError as error:
            raise TimeoutError(f"{error}{self._hint()}") from None

    @property
    def _description(self) -> str:
        names = {key: getattr(self._fault, key) for key in ("topic", "partition", "group", "client_id")}
        scope = ", ".join(f"{key}={name!r}" for key, name in names.items() if name is not None)
        return f"the fault in {self._fault.api}{scope and f' ({scope})'}"

    def _hint(self) -> str:
        with suppress(BrokerError):  # The test may have stopped the nodes.
            if misspelling := self._find_misspelling():
                return f": {misspelling}"
        return ""

    def _keep_hits(self) -> None:
        """Moves the count from the nodes' folders into this object, before those folders are removed or used again."""
        self._earlier_hits = self.hits
        for file in self._files:
            file.unlink(missing_ok=True)

    def _warn_if_unused(self) -> None:
        if not self.hits and self._fault.times != 0:
            text = f"{self._description} never happened{self._hint()}"
            warnings.warn_explicit(text, UnusedFaultWarning, *self._place)


def _find_caller() -> tuple[str, int]:
    """Returns the file and line that has called into this package."""
    frame = inspect.currentframe()
    assert frame is not None
    while frame.f_back is not None and os.path.dirname(frame.f_code.co_filename) == os.path.dirname(__file__):
        frame = frame.f_back
    return frame.f_code.co_filename, frame.f_lineno
