"""Loads and saves the time series on a background thread. Nothing waits for that thread, not even shutdown."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Iterator
from functools import partial

import msgspec

from broker.environment.environment import Executor
from broker.series.history import Catalog, SeriesHistory
from broker.series.period_values import PeriodValues
from broker.series.series_file import Entry, SeriesFile, restore_entries
from protocol.extensions.series_call import POINTS_KEPT

logger = logging.getLogger(__name__)


class SeriesPersister:
    def __init__(
        self, history: SeriesHistory, file: SeriesFile, executor: Executor, has_room: Callable[[], bool]
    ) -> None:
        """Creates a persister that loads `history` from `file` and saves later changes to the same file.

        `executor` must have exactly one thread. While `has_room` returns False, changes are not written, so that the
        remaining disk space is left for the partitions' records.
        """
        self._history = history
        self._file = file
        self._executor = executor
        self._has_room = has_room
        self._unsaved: dict[tuple[int, int], PeriodValues] = {}
        """The time series values that have not been written to the file yet. They are keyed by (resolution, ring buffer
        slot), so the dict cannot grow without limit."""
        self._saved_catalog: Catalog | None = None
        self._is_writing = False
        self._is_closed = False
        self._has_failed = False
        history.is_loading = True
        history.has_earlier_file = file.is_stored()

    def load(self) -> None:
        self._read_next(self._file.read_batches(), SeriesHistory(self._history.interval_ms))

    def _read_next(self, batches: Iterator[list[bytes]], earlier: SeriesHistory) -> None:
        if not self._is_closed:
            self._executor.run(lambda: next(batches, None)).add_done_callback(partial(self._on_read, batches, earlier))

    def _on_read(
        self, batches: Iterator[list[bytes]], earlier: SeriesHistory, future: asyncio.Future[list[bytes] | None]
    ) -> None:
        """Adds a chunk of entries from the series file to `earlier`, and then reads the next chunk or finishes loading.

        The entries are decoded here, on the event loop. If the reading thread decoded them, they would be allocated in
        that thread's malloc arena. The event loop could not reuse that memory later.
        """
        try:
            if (batch := future.result()) is not None:
                restore_entries(earlier, batch)
                self._read_next(batches, earlier)
                return
            is_intact = bool(earlier.catalog.starts_ms)
        except (OSError, ValueError, msgspec.DecodeError) as error:
            logger.info("the console's charts may have a gap, because %s is unreadable: %s", self._file.path, error)
            is_intact = False
        if not is_intact:
            earlier.catalog = msgspec.structs.replace(
                earlier.catalog, intact_since_ms=self._history.catalog.starts_ms[-1]
            )
        self._history.is_loading = False
        self._history.prepend(earlier)
        merged = [self._history.find(each.resolution, each.number) for each in self._unsaved.values()]
        self.save(filter(None, merged))

    def save(self, periods: Iterable[PeriodValues], *, is_last: bool = False) -> None:
        self._unsaved |= {(each.resolution, each.number % POINTS_KEPT[each.resolution]): each for each in periods}
        is_busy = self._history.is_loading or (self._is_writing and not is_last)
        if not (is_busy or self._is_closed) and self._has_room():
            self._write()
        self._is_closed |= is_last

    def _write(self) -> None:
        catalog = self._history.catalog
        changed: list[Entry] = [] if catalog == self._saved_catalog else [catalog]
        changed += self._unsaved.values()
        self._saved_catalog, self._unsaved, self._is_writing = catalog, {}, True
        self._executor.run(self._file.write, changed, [catalog, *self._history]).add_done_callback(self._on_written)

    def _on_written(self, future: asyncio.Future[None]) -> None:
        self._is_writing = False
        error = future.exception()
        if error is not None and not self._has_failed:
            logger.warning("%s cannot be written, so a restart would leave a gap in charts: %s", self._file.path, error)
        self._has_failed = error is not None
