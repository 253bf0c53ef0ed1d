"""The table of rows, and their selection on the command line."""

from __future__ import annotations

from collections.abc import Sequence
from fnmatch import fnmatchcase
from functools import partial
from typing import Final, NamedTuple

from bench.synced_writes import events, loads
from bench.synced_writes.disks import NARROW, PLAIN
from bench.synced_writes.setups import Setup


class Row(NamedTuple):
    name: str
    description: str
    load: loads.Load
    partitions: int
    seconds: float = 10
    setup: Setup = Setup()
    warm_up: loads.Load | None = None
    """By default, the load itself."""

    @property
    def title(self) -> str:
        nodes = "" if self.setup.nodes == 1 else f", {self.setup.nodes} nodes"
        partitions = "1 partition" if self.partitions == 1 else f"{self.partitions:,} partitions"
        return f"{self.description}; {partitions}{nodes}, {self.setup.disk} disk"


_STEADY: Final = "Java, 5,000 records/s"
_BULK: Final = "Java, in bulk"
_THREE: Final = Setup(nodes=3)
_TIMED_FLUSH: Final = Setup(flush_setting=("log.flush.interval.ms", "1000"))

ROWS: Final = (
    Row("single", "Java, one record at a time", loads.send_one_by_one, 1, 5),
    Row("bulk-1", _BULK, loads.send_in_bulk, 1),
    Row("bulk-12", _BULK, loads.send_in_bulk, 12),
    Row("bulk-100", _BULK, loads.send_in_bulk, 100),
    Row("small-100", _STEADY, loads.send_steadily, 100, 45),
    Row("many-100", "Java, 50,000 records/s", partial(loads.send_steadily, rate=50_000), 100),
    Row("librdkafka", "idempotent librdkafka, 5,000 records/s", loads.send_with_librdkafka, 100),
    Row("commits-1", "one group commits", partial(loads.repeat, "commits", 1), 12, 5),
    Row("commits-20", "20 groups commit", partial(loads.repeat, "commits", 20), 12, 5),
    Row("transactions-1", "transactions of one producer", partial(loads.repeat, "transactions", 1), 12, 5),
    Row("transactions-10", "transactions of 10 producers", partial(loads.repeat, "transactions", 10), 12, 5),
    Row("small-1000", _STEADY, loads.send_steadily, 1000, 45),
    Row("beside-bulk", f"{_STEADY}, beside a bulk producer", loads.send_beside_bulk, 1000, 5),
    Row("after-stall", f"{_STEADY}, after a disk stall", loads.send_after_stalls, 100, 5),
    Row("re-creation", "a topic's re-creation under load", events.recreate_topic, 1000, 8, warm_up=events.warm_up),
    Row("crash", "a start after a crash under load", events.start_after_crash, 1000, warm_up=events.warm_up),
    Row("narrow-bulk-12", _BULK, loads.send_in_bulk, 12, setup=Setup(NARROW)),
    Row("narrow-bulk-100", _BULK, loads.send_in_bulk, 100, setup=Setup(NARROW)),
    Row("plain-bulk-1", _BULK, loads.send_in_bulk, 1, setup=Setup(PLAIN)),
    Row("first-write", "a producer beside the first write", events.write_to_new_partitions, 10_000, 2, Setup(PLAIN)),
    Row("three-bulk-1", _BULK, loads.send_in_bulk, 1, setup=_THREE),
    Row("three-bulk-12", _BULK, loads.send_in_bulk, 12, setup=_THREE),
    Row("three-small-100", _STEADY, loads.send_steadily, 100, 20, _THREE),
    Row("three-commits", "one group commits, beside a load", loads.commit_beside_load, 1000, setup=_THREE),
    Row("three-failover", "a node's crash and return under load", events.fail_over, 1000, 8, _THREE, events.warm_up),
    Row("three-restarts", "a rolling restart under load", events.restart_each, 1000, 8, _THREE, events.warm_up),
    Row("flush-ms-bulk-1", f"{_BULK}, `log.flush.interval.ms=1000`", loads.send_in_bulk, 1, setup=_TIMED_FLUSH),
    Row(
        "flush-ms-three-12",
        f"{_BULK}, `log.flush.interval.ms=1000`",
        loads.send_in_bulk,
        12,
        setup=_TIMED_FLUSH._replace(nodes=3),
    ),
    Row("flush-ms-small-100", f"{_STEADY}, `log.flush.interval.ms=1000`", loads.send_steadily, 100, 20, _TIMED_FLUSH),
)
"""Rows with the same setup follow each other, and share their nodes."""

GROUPS: Final = {
    "main": ("single", "bulk-*", "small-*", "many-100", "librdkafka"),
    "all": ("*",),
}


def select_rows(words: Sequence[str], disk: str | None = None) -> list[Row]:
    """Returns the rows that these names, patterns and groups match. `disk` replaces each row's own.

    Raises ValueError for a word that matches nothing, and for a stall of the machine's own disk.
    """
    names = set()
    for word in words:
        for pattern in GROUPS.get(word, [word]):
            matching = [row.name for row in ROWS if fnmatchcase(row.name, pattern)]
            if not matching:
                raise ValueError(f"no row matches {word}")
            names.update(matching)
    if disk == PLAIN:
        if "after-stall" in words:
            raise ValueError("after-stall needs a simulated volume")
        names.discard("after-stall")
    selected: dict[str, Row] = {}
    for row in ROWS:
        if row.name in names:
            moved = row._replace(setup=row.setup._replace(disk=disk or row.setup.disk))
            selected.setdefault(moved.title, moved)  # Some rows differ only in their disks.
    return list(selected.values())
