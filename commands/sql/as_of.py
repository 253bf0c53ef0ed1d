"""`sql --as-of`: selects a topic's records up to a time, and finds out whether some of them are gone."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from admin.columns import FetchedRecords
from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.errors import RefusedError
from client.permissions import has_topic_permission
from client.range_reader import RangePart
from commands.records.selection import describe_partitions
from commands.sql.fields import Problem
from protocol.acls import Operation
from protocol.ids import TopicPartition
from protocol.records.batch import CURRENT_MAGIC, iter_batches

_POLICY: Final = "cleanup.policy"
_LAG: Final = "min.compaction.lag.ms"


class AsOf:
    def __init__(self, time_ms: int) -> None:
        self._time_ms = time_ms
        self._with_gaps: set[TopicPartition] = set()
        self.later_sample: FetchedRecords | None = None
        """Some records after the time. They give the table its columns if it has no rows."""

    def select(self, records: FetchedRecords) -> FetchedRecords:
        is_included = [each <= self._time_ms for each in records.timestamps()]
        if all(is_included):
            return records
        self.later_sample = self.later_sample or records
        return records.select(is_included)

    def note_gaps(self, part: RangePart) -> None:
        """Raises DecodeError."""
        if part.partition not in self._with_gaps and has_gap(part):
            self._with_gaps.add(part.partition)

    def find_problems(self, client: Client, topic: str, log_starts: Mapping[TopicPartition, int]) -> Iterator[Problem]:
        """Call it after the records have been read."""
        if trimmed := [each for each, start in log_starts.items() if start > 0]:
            text = f"the first records of {describe_partitions(trimmed)} have been deleted, so --as-of lacks them"
            yield Problem(text, is_certain=False)
        if not self._with_gaps:
            return
        settings, where = _read_settings(client, topic), describe_partitions(self._with_gaps)
        if _POLICY in settings and "compact" not in settings[_POLICY]:
            text = f"{where} lacks offsets. If the topic was once compacted, --as-of may lack earlier values of keys"
            yield Problem(text, is_certain=False)
        elif self._time_ms < time.time() * 1000 - int(settings.get(_LAG, 0)):
            text = (
                f"compaction has removed records of {where}, so --as-of may lack keys or have outdated values. "
                f"It is exact only for times within the topic's {_LAG}, and raising that brings no records back"
            )
            if _LAG not in settings:
                text += ". This login may not read that setting"
            yield Problem(text, is_certain=True)
        else:
            text = f"compaction has removed records of {where}, so --as-of is wrong if {_LAG} was shorter then"
            yield Problem(text, is_certain=False)


def has_gap(part: RangePart) -> bool:
    """Whether an offset of a fetched range has no record. Markers and aborted records count as records."""
    expected = part.offsets.start
    for batch in iter_batches(part.fetched.data, partial_tail=True):
        if expected >= part.offsets.stop:
            break
        if batch.magic < CURRENT_MAGIC:
            offsets = [each.offset for each in batch.records()]
            first, count = min(offsets, default=batch.next_offset), len(offsets)
        else:
            first, count = batch.base_offset, batch.records_count
        if first > expected or (count < batch.next_offset - first and not batch.is_control):
            return True
        expected = max(expected, batch.next_offset)
    return False


def _read_settings(client: Client, topic: str) -> dict[str, str]:
    """Returns nothing if the login may not read the topic's settings."""
    resource = Resource(TOPIC, topic)
    if has_topic_permission(client, topic, Operation.DESCRIBE_CONFIGS) is not False:
        with suppress(RefusedError):
            entries = describe_configs(client, [resource], keys=(_POLICY, _LAG))[resource]
            return {each.name: each.value for each in entries if each.value}
    return {}
