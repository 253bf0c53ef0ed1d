"""When a command reads with read_uncommitted, warns that the printed records may include aborted ones.

The warning appears once for each topic.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import pairwise
from typing import Final

from admin.columns import Records
from client.advice import command
from client.client import Client
from client.configs import GROUP, Resource, describe_configs
from client.errors import ClientError
from client.range_reader import Missing, RangePart, RangeReader
from client.reader import FetchConfig
from commands.connecting.librdkafka import warn
from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from protocol.records.fetched import next_offset

TIMEOUT_S: Final = 10.0
SHARE_ISOLATION: Final = "share.isolation.level"


class AbortedWarning:
    """Warns that the output may contain aborted records. The first transactional batch of each topic causes the
    warning.
    """

    remedy = "--read-committed leaves them out"

    def __init__(self) -> None:
        self._warned: set[str] = set()

    def observe(self, records: Records) -> None:
        if records.is_transactional:
            self._warn(records.partition.topic)

    def _warn(self, topic: str) -> None:
        if topic not in self._warned:
            self._warned.add(topic)
            warn(f"{topic} has transactions, so this output can contain aborted records: {self.remedy}")


class QueueAbortedWarning(AbortedWarning):
    """Warns about aborted records in a share group's output, unless the group's share.isolation.level is
    read_committed.
    """

    def __init__(self, client: Client, group: str) -> None:
        super().__init__()
        self._client, self._group = client, Resource(GROUP, group)
        self.remedy = f"`{share_isolation_command(group)}` leaves them out"

    def _warn(self, topic: str) -> None:
        if topic not in self._warned and self._reads_committed():
            self._warned.add(topic)
        super()._warn(topic)

    def _reads_committed(self) -> bool:
        try:
            entries = describe_configs(self._client, [self._group], keys=[SHARE_ISOLATION])[self._group]
        except ClientError:
            return False
        return any((each.value or "").lower() == "read_committed" for each in entries)


class GroupAbortedWarning(AbortedWarning):
    """Warns that the output of `consume` with a consumer group may contain aborted records.

    The warning is needed if any printed record belongs to a transaction. But librdkafka does not say whether a record
    is transactional. So this class sends a few Fetch requests of its own with read_committed, and looks for a
    transaction in the responses.

    A transaction ends with a marker, which takes an offset but is never printed. So two kinds of fetches find every
    transaction:

    - A fetch at each gap in the printed offsets finds the transactions that ended between two printed records.
    - A fetch at the last printed offset finds the transactions that had not ended by that offset.
    """

    def __init__(self, client: Client) -> None:
        super().__init__()
        config = FetchConfig(max_wait_ms=20, is_committed=True, prefetches=False)
        self._reader = RangeReader(client, config, TIMEOUT_S)
        self._last: dict[TopicPartition, int] = {}
        self._checked_until: dict[TopicPartition, int] = {}

    def observe(self, records: Records) -> None:
        where = records.partition
        if where.topic in self._warned:
            return
        first, last = records.part(0, 1).offsets()[0], records.next_offset - 1
        if not self._last:
            self._check({where: first})  # This usually puts the warning before the output.
        previous = self._last.get(where, first - 1)
        self._last[where] = last
        if last - previous != len(records):
            for before, after in pairwise([previous, *records.offsets()]):
                if after > before + 1 and before >= self._checked_until.get(where, 0):
                    self._check({where: before})

    def finish(self) -> None:
        with self._reader:
            self._check({each: last for each, last in self._last.items() if last >= self._checked_until.get(each, 0)})

    def _check(self, offsets: Mapping[TopicPartition, int]) -> None:
        ranges = {each: range(at, at + 1) for each, at in offsets.items() if each.topic not in self._warned}
        try:
            for part in self._reader.read(ranges):
                self._checked_until[part.partition] = max(next_offset(part.fetched), part.log_start)
                if _shows_transaction(part):
                    self._warn(part.partition.topic)
        except ClientError as error:
            for topic in sorted({each.topic for each in ranges} - self._warned):
                self._warned.add(topic)
                warn(f"It is not known whether the output has aborted records of {topic} ({self.remedy}). {error}")


def share_isolation_command(group: str) -> str:
    return command("config", "set", "group", names=[group, f"{SHARE_ISOLATION}=read_committed"])


def _shows_transaction(part: RangePart) -> bool:
    is_unstable = part.missing is Missing.BEYOND_END
    batches = iter_batches(part.fetched.data, partial_tail=True)
    return is_unstable or bool(part.fetched.aborted) or any(each.is_transactional for each in batches)
