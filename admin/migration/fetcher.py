"""Fetches committed batches from the leaders of either cluster.

An empty response alone never counts as the end of a log, because quotas and tiered storage cause those too. The fetcher
tries smaller sizes, which a slow store may still serve in time, and then looks for a gap (`gaps.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from itertools import chain, cycle
from typing import Final, NamedTuple

from admin.migration.cluster import Cluster, ProgressTimeout, SourceError, build_fetch
from admin.migration.gaps import GapSearch
from client.client import Client
from client.errors import ClientError, RefusedError, UnreachableError
from client.reader import LAST_VERSION_WITH_TOPIC_NAMES
from common.listing import some_of
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.fetched import Fetched, next_offset

ROUND_BYTES: Final = 8 << 20
"""How much is fetched at once, from all brokers together. That keeps a link of 100 Mbit/s busy for 13 round trips of
50 ms."""
PARTITION_BYTES_MIN: Final = 1 << 20
SMALLER_SIZES: Final = (1 << 20, 128 << 10, 16 << 10, 1 << 10)
"""The sizes that are tried after empty responses. A broker serves its first batch even if that is larger."""
SMALLER_ROUNDS: Final = 32
"""For how many rounds a smaller size that has worked is tried first."""
FETCH_WAIT_MS: Final = 500
SLOW_SOURCE_ATTEMPTS: Final = 20
"""How many more attempts precede a search for a gap, once a search has found records instead."""
SEARCH_ATTEMPTS_MAX: Final = 100
"""Up to this attempt, the batches that a search gets count as progress."""


class Gap(NamedTuple):
    """The offsets without a batch at the end of a log."""

    offsets: range
    batch: bytes
    """An empty batch at the last offset, which takes a reader past the gap."""


class _Round:
    """The outcome of one request to each leader."""

    def __init__(self) -> None:
        self.found: list[Fetched] = []
        self.has_batches = False
        self.problem = ""


class Fetcher(Cluster):
    def __init__(self, client: Client, source_address: str | None = None) -> None:
        super().__init__(client, source_address)
        self.compacted: Collection[str] = ()
        """The topics that may end in a gap."""
        self.gaps: dict[TopicPartition, Gap] = {}
        self._searches: dict[TopicPartition, GapSearch] = {}
        self._last_served: dict[TopicPartition, int] = {}
        self._rounds = 0
        self._smaller_size = self._smaller_until_round = self._extra_attempts = 0

    def fetch(self, positions: Mapping[TopicPartition, int], partition_bytes: int | None = None) -> list[Fetched]:
        """Returns committed batches of at least one partition. Every position must be below the last stable offset.

        A result either has a whole batch, or the error OFFSET_OUT_OF_RANGE.
        """
        if covered := self._cover_gaps(positions):
            return covered
        self._searches = {key: each for key, each in self._searches.items() if positions.get(key) == each.position}
        wanted = partition_bytes or max(ROUND_BYTES // len(positions), PARTITION_BYTES_MIN)
        with self.naming_errors():
            found, size, has_retried = self._fetch_until_found(positions, wanted)
        self._rounds += 1
        self._last_served |= {each.partition: self._rounds for each in found}
        if has_retried:
            self._remember_size(size, wanted)
        return found

    def _fetch_until_found(
        self, positions: Mapping[TopicPartition, int], wanted: int
    ) -> tuple[list[Fetched], int, bool]:
        """Tries the sizes in turn. Returns the results, the size that worked, and whether an attempt has failed."""
        smaller = [each for each in SMALLER_SIZES if each < wanted]
        sizes = [wanted, *smaller]
        remembered = [min(self._smaller_size, wanted)] if self._rounds < self._smaller_until_round else []
        sizes_to_try = chain(remembered, cycle(sizes))
        attempts_for_all_sizes = len(remembered) + len(sizes)
        timeout = ProgressTimeout(self.client)
        attempt = 0
        while True:
            size = next(sizes_to_try)
            if attempt == attempts_for_all_sizes + self._extra_attempts:
                self._begin_searches(positions)
            outcome = self._fetch_round(positions, size)
            found = outcome.found + self._cover_gaps(positions)
            if found:
                return found, size, attempt > 0
            if not outcome.has_batches:
                places = some_of(f"{key} at offset {offset}" for key, offset in positions.items())
                self.wait(timeout, outcome.problem or f"no records arrive from {places}", positions)
            elif attempt < SEARCH_ATTEMPTS_MAX:
                timeout.extend()
            attempt += 1

    def _remember_size(self, size: int, wanted: int) -> None:
        """Lets the next rounds begin with a smaller size that has worked."""
        self._smaller_size = size
        self._smaller_until_round = self._rounds + SMALLER_ROUNDS if size < wanted else self._rounds

    def _cover_gaps(self, positions: Mapping[TopicPartition, int]) -> list[Fetched]:
        return [
            Fetched(key, positions[key], gap.batch)
            for key, gap in self.gaps.items()
            if key in positions and positions[key] in gap.offsets
        ]

    def _begin_searches(self, positions: Mapping[TopicPartition, int]) -> None:
        suspected = [key for key in positions if key.topic in self.compacted and key not in self._searches]
        for key, bounds in self.read_bounds(suspected).items():
            if bounds.start < positions[key] < bounds.stable_end:
                self._searches[key] = GapSearch(positions[key], bounds)

    def _fetch_round(self, positions: Mapping[TopicPartition, int], size: int) -> _Round:
        # A broker serves partitions in the order of the request, until the response is full.
        grouped = self.group_by_leader(sorted(positions, key=lambda each: self._last_served.get(each, 0)))
        reads = {key: (offset, size) for key, offset in positions.items()}
        reads |= {key: (each.offset, SMALLER_SIZES[-1]) for key, each in self._searches.items()}
        requests = {
            leader: build_fetch({each: reads[each] for each in some}, ROUND_BYTES // len(grouped), FETCH_WAIT_MS)
            for leader, some in grouped.items()
        }
        outcome = _Round()
        for leader, response in self.client.map_outcomes(partial(self._ask, requests), requests).items():
            if isinstance(response, FetchResponse):
                self._read_response(response, positions, outcome)
            elif isinstance(response, UnreachableError):
                outcome.problem = str(response)
                for each in grouped[leader]:
                    self._note_failure(each)
            else:
                raise response
        return outcome

    def _ask(self, requests: Mapping[int, FetchRequest], leader: int) -> FetchResponse:
        response = self.client.ask(requests[leader], FetchResponse, leader, newest=LAST_VERSION_WITH_TOPIC_NAMES)
        if response.error_code:
            raise UnreachableError(f"broker {leader}: {RefusedError(response.error_code)}")
        return response

    def _note_failure(self, partition: TopicPartition) -> None:
        self.forget_leader(partition)
        if search := self._searches.get(partition):
            search.restart()

    def _read_response(self, response: FetchResponse, positions: Mapping[TopicPartition, int], outcome: _Round) -> None:
        results = {
            TopicPartition(topic.topic, each.partition_index): each
            for topic in response.responses
            for each in topic.partitions
        }
        # If another partition has got records, this one may be empty only because the response was full.
        is_empty = not any(each.records for each in results.values())
        for key, each in results.items():
            search = self._searches.get(key)
            start = positions[key] if search is None else search.offset
            if each.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                self._searches.pop(key, None)
                outcome.found.append(Fetched(key, positions[key], error_code=each.error_code))
            elif each.error_code:
                error = RefusedError(each.error_code, None, "read", topic=key.topic)
                if not error.is_retriable and each.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                    raise ClientError(f"{key} at offset {start}: {error}")
                self._note_failure(key)
            elif fetched := _find_batches(key, start, each):
                outcome.has_batches = True
                if search is None or self._advance_search(search, fetched):
                    outcome.found.append(fetched._replace(start=positions[key]))
            elif search is not None and (response.throttle_time_ms or each.last_stable_offset < search.end):
                search.restart()  # A new leader may not serve its last records yet.
            elif search is not None and is_empty:
                search.note_empty()

    def _advance_search(self, search: GapSearch, fetched: Fetched) -> bool:
        """Returns whether the batches are those that the caller waits for."""
        key = fetched.partition
        with reporting_damage(key):
            reached = next_offset(fetched)
        if fetched.start <= search.position < reached:
            del self._searches[key]
            self._extra_attempts = SLOW_SOURCE_ATTEMPTS
            return True
        search.note_batches(reached)
        if search.gap is not None:
            del self._searches[key]
            *_, last = iter_batches(fetched.data, partial_tail=True)
            batch = build_batch(
                (),
                base_offset=search.gap[-1],
                last_offset=search.gap[-1],
                max_timestamp=last.max_timestamp,
                partition_leader_epoch=last.partition_leader_epoch,
            )
            self.gaps[key] = Gap(search.gap, batch)
        return False


def _find_batches(partition: TopicPartition, start: int, result: FetchResponse.PartitionData) -> Fetched | None:
    fetched = Fetched.from_response(partition, start, result)
    with reporting_damage(partition):
        has_batches = any(each.next_offset > start for each in iter_batches(fetched.data, partial_tail=True))
    return fetched if has_batches else None


@contextmanager
def reporting_damage(partition: TopicPartition) -> Iterator[None]:
    try:
        yield
    except DecodeError as error:
        raise SourceError(f"Records of {partition} are damaged: {error}. Leave the topic out with --exclude") from None
