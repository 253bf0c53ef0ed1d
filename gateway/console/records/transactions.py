"""Finds out which records on a console page a read_committed consumer would not receive.

Brokers report aborted transactions only in a read_committed fetch. So the page's transactional records are fetched a
second time, with that isolation level.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Final

from client.client import Client
from gateway.console.records.fetching import SingleFetcher, reporting_damage
from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.fetched import Fetched, batches_of, next_offset

FETCH_BYTES: Final = 256 << 10
ABORTED: Final = "aborted"
PENDING: Final = "pending"
"""The label for a record at or after the last stable offset.

For such a record, brokers do not yet report whether the transaction was committed or aborted.
"""


def marks_of(client: Client, topic: str, positions: Iterable[tuple[int, int]]) -> dict[tuple[int, int], str]:
    """Finds the aborted and pending records among `positions`, which are (partition, offset) pairs.

    The result maps the position of each such record to ABORTED or PENDING. Committed records have no entry. Raises
    ClientError.
    """
    wanted: dict[int, deque[int]] = {}
    for number, offset in sorted(positions):
        wanted.setdefault(number, deque()).append(offset)
    marks: dict[tuple[int, int], str] = {}
    fetcher = SingleFetcher(client, topic, FETCH_BYTES, is_committed=True)
    for number, offsets in wanted.items():
        while offsets:
            fetched = fetcher.fetch(number, offsets[0])
            with reporting_damage(fetched):
                marks |= {(number, offset): mark for offset, mark in _take_marks(fetched, offsets).items()}
    return marks


def _take_marks(fetched: Fetched, offsets: deque[int]) -> dict[int, str]:
    """Uses a read_committed fetch to find out which of the records at `offsets` are aborted or pending.

    Returns a map from offset to ABORTED or PENDING. Committed records have no entry.

    One fetch may cover only the first few offsets. The function removes the covered offsets from `offsets`, and the
    caller fetches again for the remaining ones.
    """
    if fetched.error_code:
        offsets.popleft()  # Retention has just deleted it.
        return {}
    if fetched.is_at_end:
        return {offsets.popleft(): PENDING for _ in range(len(offsets))}
    end, aborted = next_offset(fetched), _aborted_batches(fetched)
    covered = [offsets.popleft() for _ in range(sum(offset < end for offset in offsets))]
    return {
        offset: ABORTED for offset in covered if any(each.base_offset <= offset < each.next_offset for each in aborted)
    }


def _aborted_batches(fetched: Fetched) -> list[RecordBatch]:
    if not fetched.aborted:
        return []
    visible = {batch.base_offset for batch in batches_of(fetched)}
    batches = iter_batches(fetched.data, partial_tail=True)
    return [each for each in batches if not each.is_control and each.base_offset not in visible]
