"""The disposable file that stores a broker's time series.

The file has two kinds of entries. `PeriodValues` has the values of all series for one period: a minute or a quarter of
an hour. `Catalog` has the topic and group names, and the broker's start times. An entry is updated by appending a new
version of it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from broker.series.history import Catalog, SeriesHistory
from broker.series.period_values import PeriodValues
from storage.disposable_file import DisposableFile
from storage.files import Files

type Entry = PeriodValues | Catalog

VERSION: Final = 2


class SeriesFile(DisposableFile):
    def __init__(self, files: Files, path: str, owner: str, interval_ms: int) -> None:
        """`owner` identifies the cluster and the node. Without it, a file copied from another node would make that
        node's values count twice.
        """
        super().__init__(files, path, f"barnabas series {VERSION} {owner} {interval_ms}")


def restore_entries(history: SeriesHistory, batch: Iterable[bytes]) -> None:
    """Decodes entries of the series file, and adds them to the history. Raises msgspec.DecodeError."""
    for entry in map(msgspec.msgpack.Decoder(Entry).decode, batch):
        if isinstance(entry, Catalog):
            history.catalog = entry
        else:
            history.put(entry)
