"""The values of all time series for one period: a minute or a quarter of an hour. Does no I/O.

The values are immutable. So a thread can save them to disk, and a query can read them, while new samples arrive.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterable, Mapping, Sequence
from hashlib import blake2b
from operator import add
from struct import calcsize
from typing import Final, NamedTuple

import msgspec

from protocol.extensions.series_call import GROUPS_MAX, TOPICS_MAX, NodeValues

type Row = Sequence[float]
"""The values of one topic or group in one period.

A topic's row has the fields of `TopicValues`. A group's row has the fields of `LagSample`.
"""
ID_BYTES: Final = 8
EMPTY_ROW: Final = (0, 0, 0, 0)
OTHERS: Final = 0
"""The id of the row that holds the total for all topics or groups without their own series."""


def hash_name(name: str) -> int:
    """Returns the row id for a topic or group name.

    Names are stored as ids in the time series. So long names, or names that change often, do not make the stored values
    larger.
    """
    return int.from_bytes(blake2b(name.encode(errors="surrogatepass"), digest_size=ID_BYTES).digest())


class Table(msgspec.Struct, frozen=True, array_like=True, gc=False):
    packed_ids: bytes
    packed_values: bytes
    """The values of all rows, packed column by column."""

    @classmethod
    def pack(cls, rows: Mapping[int, Row], rules: TableRules) -> Table:
        ids = sorted(rows)
        columns = zip(*(rows[each] for each in ids), strict=True)
        return cls(array("Q", ids).tobytes(), b"".join(map(array, rules.typecodes, columns, strict=False)))

    def read_columns(self, rules: TableRules) -> list[Sequence[float]]:
        columns: list[Sequence[float]] = []
        count, end = len(self.packed_ids) // ID_BYTES, 0
        for typecode in rules.typecodes:
            start, end = end, end + count * calcsize(typecode)
            columns.append(array(typecode, self.packed_values[start:end]))
        return columns

    def read_ids(self) -> Sequence[int]:
        return array("Q", self.packed_ids)

    def unpack(self, rules: TableRules) -> dict[int, Row]:
        return dict(zip(self.read_ids(), zip(*self.read_columns(rules), strict=True), strict=True))

    def share_ids(self, other: Table) -> Table:
        """Returns this table, reusing the `packed_ids` object of `other` if the ids are equal.

        Consecutive periods usually have the same topics or groups. Without this sharing, the row ids would take a third
        of the memory.
        """
        return Table(other.packed_ids, self.packed_values) if other.packed_ids == self.packed_ids else self


class PeriodValues(msgspec.Struct, frozen=True, kw_only=True, array_like=True, gc=False, tag=1):
    resolution: int
    number: int
    counted_s: float
    """The length of time that this period's counters cover, in seconds, measured on the monotonic clock."""
    sizes_minute: int | None
    """The minute in which this period's topic sizes were measured, or None if they were not measured.

    Sizes are measured at the end of a minute. Minutes are identified by number, as in the `number` field of a
    one-minute period.
    """
    brokers: tuple[int, ...]
    topics: Table
    groups: Table
    lacks_groups: bool
    """Whether this period's data on consumer groups is incomplete, because groups moved to or from this broker or were
    not sampled."""
    node: NodeValues
    fenced_brokers: tuple[int, ...] = ()
    """The brokers that were fenced at any sample of this period. Periods written by release 0.7.0 lack this field."""


class TableRules(NamedTuple):
    rows_max: int
    typecodes: str
    """The `array` type code of each column."""
    add: Callable[[Row, Row], Row]
    """A function that combines the rows of two topics, or of two groups, from the same period. For example, it builds
    the total for all topics that have no time series of their own.
    """
    append: Callable[[Row, Row], Row]
    """A function that combines the rows of one topic or group from an earlier and a later sample."""


TOPIC_RULES: Final = TableRules(
    TOPICS_MAX,
    "ffff",
    add=lambda one, other: tuple(map(add, one, other, strict=False)),
    append=lambda earlier, later: (*map(add, earlier[:-1], later, strict=False), later[-1]),
)
GROUP_RULES: Final = TableRules(
    GROUPS_MAX,
    "ffBB",
    add=lambda one, other: (one[0] + other[0], *map(max, one[1:], other[1:], strict=False)),
    append=lambda earlier, later: tuple(map(max, earlier, later, strict=False)),
)


def merge_periods(earlier: PeriodValues, later: PeriodValues) -> PeriodValues:
    """Combines two samples from the same period. Counters are added up, and sizes are taken from the later sample. For
    all other values, such as lag, the worse of the two is kept."""
    return msgspec.structs.replace(
        later,
        counted_s=earlier.counted_s + later.counted_s,
        brokers=tuple(sorted({*earlier.brokers, *later.brokers})),
        fenced_brokers=tuple(sorted({*earlier.fenced_brokers, *later.fenced_brokers})),
        topics=_merge_tables(earlier.topics, later.topics, TOPIC_RULES),
        groups=_merge_tables(earlier.groups, later.groups, GROUP_RULES),
        lacks_groups=earlier.lacks_groups or later.lacks_groups,
        node=_merge_nodes(earlier.node, later.node),
    )


def _merge_tables(earlier: Table, later: Table, rules: TableRules) -> Table:
    old, new = earlier.unpack(rules), later.unpack(rules)
    # A row that was among the others for a part of the time would look complete.
    own = [
        each
        for each in new | old
        if each != OTHERS and (each in old or OTHERS not in old) and (each in new or OTHERS not in new)
    ]
    kept = {OTHERS, *own[: rules.rows_max]}
    for rows in (old, new):
        for each in rows.keys() - kept:
            rows[OTHERS] = rules.add(rows.get(OTHERS, EMPTY_ROW), rows.pop(each))
    return Table.pack(
        {each: rules.append(old.get(each, EMPTY_ROW), new.get(each, EMPTY_ROW)) for each in new | old}, rules
    )


def _merge_nodes(earlier: NodeValues, later: NodeValues) -> NodeValues:
    def choose(worst: Callable[[Iterable[int]], int], one: int | None, other: int | None) -> int | None:
        return other if one is None else one if other is None else worst((one, other))

    return NodeValues(
        earlier.cpu_s + later.cpu_s,
        earlier.failed_requests + later.failed_requests,
        choose(max, earlier.memory_bytes, later.memory_bytes),
        choose(min, earlier.free_disk_bytes, later.free_disk_bytes),
        choose(max, earlier.connections, later.connections),
        choose(max, earlier.replicas_out_of_sync, later.replicas_out_of_sync),
    )
