"""Finds where the last N records of each partition begin, for `consume -o -N`.

Subtracting N from the end offset is not enough, because transaction markers, aborted records and compaction leave
offsets without a record. So the search reads the log backwards, and counts the records.

A read without an end limits the number of fetches. At that limit, or after an error, the search assumes that every
offset that it has not fetched holds a record. The output may then have fewer than N records, but never more.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Mapping, Sequence
from itertools import count
from typing import Final

from admin.columns import FetchedRecords, Records
from client.client import Client
from client.errors import ClientError
from client.offsets import Offsets, offsets_at
from client.range_reader import RangePart, RangeReader, damage_error
from client.reader import FetchConfig
from commands.records.selection import describe_partitions
from commands.terminal.rows import warn
from common.quantities import pluralize
from protocol.constants import EARLIEST, LATEST
from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from protocol.records.batch import CURRENT_MAGIC
from protocol.records.fetched import batches_of

FETCHES_MAX: Final = 50
"""The maximum number of fetches per partition in the search for the last N records. Each fetch reads up to 1 MiB. A
full scan has no limit on the number of fetches."""
TIMEOUT_S: Final = 30.0
GROWTH: Final = 4


class BackwardSearch:
    """Searches one partition backwards for the offset at which its last `wanted` records begin. Does no I/O."""

    def __init__(self, log: range, wanted: int) -> None:
        self.start = log.stop
        """The search's result so far: the offset at which the consumer should start reading.

        It moves backwards to the earliest record that the search has counted.
        """
        self.has_gaps = False
        self._missing = self._step = wanted
        self._parts: list[tuple[Sequence[int], bool]] = [(log, wanted >= len(log))]
        """The part of the log that the search has not counted yet, as a list of pieces in offset order.

        Each piece is a pair (offsets, is_known). If `is_known` is True, each of the offsets counts as one record. If it
        is False, the offsets must be fetched to find out which of them hold records.
        """
        self._count_known()

    @property
    def is_done(self) -> bool:
        return not (self._missing and self._parts)

    @property
    def next_range(self) -> range:
        unread = self._parts[-1][0][-self._step :]
        return range(unread[0], unread[-1] + 1)

    def add(self, read: range, batches: Sequence[Sequence[int]]) -> None:
        """Updates the search with the result of a fetch of the offsets in `self.next_range`.

        `read` is the part of that range that the response covered. `batches` lists the record offsets of each batch in
        the response.
        """
        unread, _ = self._parts.pop()
        before, after = range(unread[0], read.start), range(read.stop, unread[-1] + 1)
        parts = [(before, False), *((each, True) for each in batches), (after, False)]
        self._parts += [each for each in parts if each[0]]
        self.has_gaps |= sum(map(len, batches)) < len(read)
        # After a long gap, the step can cover far more records than are needed.
        self._step = max(len(after) // 2, len(read)) if after else self._step * GROWTH
        self._count_known()

    def give_up(self) -> None:
        self._parts = [(offsets, True) for offsets, _ in self._parts]
        self._count_known()

    def _count_known(self) -> None:
        while not self.is_done and self._parts[-1][1]:
            if taken := self._parts.pop()[0][-self._missing :]:
                self.start = taken[0]
                self._missing -= len(taken)


class LastRecords:
    """Finds the offset at which the last `wanted` records of each partition begin."""

    def __init__(self, wanted: int, *, reads_committed: bool, is_full_scan: bool) -> None:
        self._wanted = wanted
        self._reads_committed = reads_committed
        self._is_full_scan = is_full_scan
        self._ends: Offsets = {}
        self._unconfirmed: dict[TopicPartition, int] = {}
        """How many of the wanted records have not arrived yet, by partition.

        Only partitions whose start offset was guessed are tracked, because only these may yield too few records.
        """
        self._with_gaps: list[TopicPartition] = []
        self._cause = (
            "transactions or compaction have left offsets without a record, and the search has reached its limit. "
            "--full-scan removes the limit"
        )

    def find_starts(
        self, client: Client, partitions: Collection[TopicPartition], bounds: Mapping[TopicPartition, int]
    ) -> Offsets:
        """Returns the offset at which the last records of each partition begin. Raises ClientError.

        `bounds` holds exclusive end offsets: later records do not count.
        """
        first = offsets_at(client, partitions, EARLIEST)
        ends = offsets_at(client, partitions, LATEST, isolation=int(self._reads_committed))
        self._ends = {each: min(end, bounds.get(each, end)) for each, end in ends.items()}
        searches = {each: BackwardSearch(range(first[each], self._ends[each]), self._wanted) for each in partitions}
        try:
            self._search(client, searches)
        except ClientError as error:  # The other partitions may be readable.
            self._cause = f"the search for them has failed. {error}"
        unfinished = [each for each in partitions if not searches[each].is_done]
        for each in unfinished:
            searches[each].give_up()
        guessed = [each for each in unfinished if searches[each].start > first[each]]
        self._unconfirmed = dict.fromkeys(guessed, self._wanted)
        self._with_gaps = [each for each in guessed if searches[each].has_gaps]
        # A partition without any visible record is read from its end.
        return {each: search.start for each, search in searches.items()}

    def observe(self, records: Records) -> None:
        if records.partition in self._unconfirmed:
            self._unconfirmed[records.partition] -= bisect_left(records.offsets(), self._ends[records.partition])

    def warn_of_guesses(self) -> None:
        """Warns of the partitions that are likely to yield fewer records than wanted."""
        warn(*self._describe("may have", self._with_gaps))

    def describe_shortfall(self) -> list[str]:
        """Describes the partitions that have yielded too few records. Call it after all were read to their ends."""
        return self._describe("has", [each for each, missing in self._unconfirmed.items() if missing > 0])

    def _search(self, client: Client, searches: dict[TopicPartition, BackwardSearch]) -> None:
        config = FetchConfig(max_wait_ms=20, is_committed=self._reads_committed, prefetches=False)
        with RangeReader(client, config, TIMEOUT_S) as reader:
            for _ in count() if self._is_full_scan else range(FETCHES_MAX):
                ranges = {each: search.next_range for each, search in searches.items() if not search.is_done}
                if not ranges:
                    return
                for part in reader.read_first_parts(ranges):
                    searches[part.partition].add(part.offsets, _record_offsets(part))

    def _describe(self, verb: str, partitions: Collection[TopicPartition]) -> list[str]:
        if not partitions:
            return []
        wanted = pluralize(self._wanted, "record")
        return [f"The output {verb} fewer than the last {wanted} of {describe_partitions(partitions)}: {self._cause}"]


def _record_offsets(part: RangePart) -> list[Sequence[int]]:
    """Returns the offsets of the fetched records, as one sequence per batch.

    A batch's records are decoded only if their offsets have gaps, or if the batch has an old message format.
    """
    found: list[Sequence[int]] = []
    try:
        for batch in batches_of(part.fetched):
            offsets: Sequence[int] = range(batch.base_offset, batch.next_offset)
            if batch.magic < CURRENT_MAGIC or batch.records_count != len(offsets):
                offsets = FetchedRecords.of(part.partition, batch).offsets()
            found.append(offsets[bisect_left(offsets, part.offsets.start) : bisect_left(offsets, part.offsets.stop)])
            if batch.next_offset >= part.offsets.stop:
                break
    except DecodeError as error:
        raise damage_error(part.fetched, error) from None
    return found
