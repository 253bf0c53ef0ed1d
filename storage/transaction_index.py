"""The aborted transactions of one segment, and their file, NNN.txnindex.

    | version int16 = 0 | producer id int64 | first offset int64 | last offset int64 | last stable offset int64 |

Each entry is 34 bytes long and big-endian. Entries are sorted by last offset, which is the offset of the abort marker.
An entry is stored with the marker's segment, even if its transaction began in an earlier segment. `last stable offset`
is the log's last stable offset just after the marker. If it is 100, for example, all transactions that began below
offset 100 had ended by then. So a search for the aborted transactions below offset 100 can stop at this entry.

The file exists only if the segment has an aborted transaction. Each entry is written when its transaction is aborted.
Kafka's counterpart: TransactionIndex, AbortedTxn; KIP-98.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from struct import Struct
from typing import Final, NamedTuple, overload

from storage.offset_index import CorruptIndexError

ENTRY: Final = Struct(">hqqqq")
ENTRY_BYTES: Final = ENTRY.size
VERSION: Final = 0
_LAST_OFFSET: Final = attrgetter("last_offset")


class AbortedTransaction(NamedTuple):
    producer_id: int
    first_offset: int
    last_offset: int
    last_stable_offset: int

    @property
    def decided_up_to(self) -> int:
        """An offset that tells a search of the transaction index when it can stop. Later index entries describe only
        transactions that began at or after this offset.

        Normally the result is this entry's `last_stable_offset`. But an Apache Kafka follower can store a
        `last_stable_offset` that is too high. That happens when the follower appends several transactions from one
        producer at once. So the result is capped at the offset after this entry's abort marker.
        """
        return min(self.last_stable_offset, self.last_offset + 1)

    def encode(self) -> bytes:
        return ENTRY.pack(VERSION, *self)


class TransactionIndex(Sequence[AbortedTransaction]):
    """A segment's aborted transactions.

    In memory, they have the same encoding as in the `.txnindex` file. That takes a sixth as much memory as a Python
    list. Other threads may read the index while one thread appends to it.
    """

    __slots__ = ("_data",)

    def __init__(self, entries: Iterable[AbortedTransaction] = ()) -> None:
        self._data = bytearray()
        for entry in entries:
            self.append(entry)

    def append(self, entry: AbortedTransaction) -> None:
        self._data += entry.encode()

    def __len__(self) -> int:
        return len(self._data) // ENTRY_BYTES

    @overload
    def __getitem__(self, number: int) -> AbortedTransaction: ...
    @overload
    def __getitem__(self, number: slice) -> list[AbortedTransaction]: ...
    def __getitem__(self, number: int | slice) -> AbortedTransaction | list[AbortedTransaction]:
        if isinstance(number, slice):
            return [self[each] for each in range(len(self))[number]]
        position = range(0, len(self._data), ENTRY_BYTES)[number]
        return AbortedTransaction(*ENTRY.unpack(self._data[position : position + ENTRY_BYTES])[1:])

    def __iter__(self) -> Iterator[AbortedTransaction]:
        return (AbortedTransaction(*fields[1:]) for fields in ENTRY.iter_unpack(bytes(self._data)))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Sequence) and list(self) == list(other)

    def __repr__(self) -> str:
        return f"TransactionIndex({list(self)})"


def decode(base_offset: int, data: bytes) -> TransactionIndex:
    """Decodes the transaction index of the segment at `base_offset`. Raises CorruptIndexError if it is invalid."""
    if len(data) % ENTRY_BYTES:
        raise CorruptIndexError(f"{len(data)} bytes are not a whole number of entries")
    entries = TransactionIndex()
    last_offset = base_offset - 1
    for version, *fields in ENTRY.iter_unpack(data):
        entry = AbortedTransaction(*fields)
        if version != VERSION or entry.last_offset <= last_offset or entry.first_offset > entry.last_offset:
            raise CorruptIndexError(f"invalid entry of version {version}: {entry} after offset {last_offset}")
        if not any(entry):
            raise CorruptIndexError("an entry has only zeros")
        last_offset = entry.last_offset
        entries.append(entry)
    return entries


def encode(entries: Iterable[AbortedTransaction]) -> bytes:
    return b"".join(entry.encode() for entry in entries)


def collect(
    entries: Sequence[AbortedTransaction], fetch_offset: int, upper_bound_offset: int
) -> tuple[list[AbortedTransaction], bool]:
    """Returns the aborted transactions that overlap [fetch_offset, upper_bound_offset), and whether that list is
    complete.

    If the list is complete, later segments need not be searched.
    """
    found = []
    for index in range(bisect_left(entries, fetch_offset, key=_LAST_OFFSET), len(entries)):
        entry = entries[index]
        if entry.first_offset < upper_bound_offset:
            found.append(entry)
        if entry.decided_up_to >= upper_bound_offset:
            return found, True
    return found, False
