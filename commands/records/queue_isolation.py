"""Keeps `consume --queue` from printing records of aborted or open transactions, and from ending unnoticed at one.

A queue's isolation level is a setting of its share group, which also applies to the group's other workers. So the
command does not change it. If the group has not set one, the command looks up the outcome of each transaction itself,
with a read_committed fetch.
"""

from __future__ import annotations

import time
from bisect import bisect_right
from collections.abc import Callable, Collection
from functools import cached_property
from typing import Final

from admin.columns import Records
from client.advice import command
from client.any_group import positions_of
from client.client import Client
from client.configs import DEFAULT, GROUP, Resource, describe_configs
from client.errors import ClientError
from client.groups import SHARE
from client.offsets import list_offsets
from client.range_reader import Missing, RangeReader, damage_error
from client.reader import FetchConfig
from commands.records.open_transactions import TransactionWait
from commands.result_rule import ResultRule
from protocol.constants import LATEST
from protocol.errors import DecodeError
from protocol.ids import TopicPartition

SHARE_ISOLATION: Final = "share.isolation.level"
LOCKED_WAIT_MAX_S: Final = 10.0
"""The longest wait for an open transaction while its records are locked. A lock lasts 30 s by default."""
STALL_S: Final = 30.0
_LAST_OFFSET: Final = 1 << 62


class AbortedFilter:
    def __init__(self, client: Client, group: str, wait_s: float) -> None:
        """`wait_s` is how long to wait for an open transaction."""
        self._client, self._group, self._wait_s = client, group, wait_s
        self._reader = RangeReader(client, FetchConfig(max_wait_ms=100, is_committed=True, prefetches=False), STALL_S)
        self._known: dict[TopicPartition, tuple[range, list[range]]] = {}
        """For each partition, the offsets that the latest fetch has covered, and those of its committed batches."""

    def __enter__(self) -> AbortedFilter:
        return self

    def __exit__(self, *details: object) -> None:
        self._reader.__exit__(*details)

    def wait_before_reading(self, partitions: Collection[TopicPartition]) -> None:
        """Waits for the open transactions at which the queue stands. Raises ClientError if one stays open.

        A read would use up a delivery attempt of their records, so a few repeated commands would lose them.
        """
        blocked = _find_blocked(self._client, partitions)
        if not blocked or self._has_own_level:
            return
        for where, position in positions_of(self._client, self._group, SHARE).items():
            held = blocked.get(where)
            if held and position.offset <= held.start and position.lag == len(held):
                self._fetch(where, held.start, self._wait_s)

    def is_aborted(self, records: Records) -> bool:
        """Whether records of one batch must be left out. Raises ClientError if their transaction stays open."""
        if not records.is_transactional or self._has_own_level:
            return False
        where, offset = records.partition, records.offsets()[0]
        if where not in self._known or offset not in self._known[where][0]:
            self._known[where] = self._fetch(where, offset, min(self._wait_s, LOCKED_WAIT_MAX_S))
        committed = self._known[where][1]
        at = bisect_right(committed, offset, key=lambda each: each.start)
        return not (at and offset in committed[at - 1])

    def _fetch(self, where: TopicPartition, offset: int, wait_s: float) -> tuple[range, list[range]]:
        until_s = time.monotonic() + wait_s
        while True:
            (part,) = self._reader.read_first_parts({where: range(offset, _LAST_OFFSET)})
            if part.missing is not Missing.BEYOND_END:
                try:
                    return part.offsets, [range(each.base_offset, each.next_offset) for each in part.batches()]
                except DecodeError as error:
                    raise damage_error(part.fetched, error) from None
            if time.monotonic() > until_s:
                raise ClientError(
                    f"An open transaction holds back records of {where}. To make the queue wait for it, run "
                    f"`{share_isolation_command(self._group)}`. To get them now, add --read-uncommitted"
                )

    @cached_property
    def _has_own_level(self) -> bool:
        return bool(_read_own_level(self._client, self._group))


class HeldRecords:
    """The records that an open transaction keeps from a read_committed share group when a read begins.

    Fetches return nothing at such a transaction, just as they do when the queue is empty.
    """

    def __init__(self, client: Client, group: str, partitions: Collection[TopicPartition], wait_s: float) -> None:
        # The group's next run continues at the transaction, so no record is lost.
        self._wait = TransactionWait(client, ResultRule(is_accepted=True), wait_s)
        self._held: dict[TopicPartition, range] = {}
        blocked = _find_blocked(client, partitions)
        if blocked and _read_own_level(client, group) in ("read_committed", None):
            starts = {each: position.offset for each, position in positions_of(client, group, SHARE).items()}
            self._held = {
                each: range(max(held.start, starts.get(each, 0)), held.stop) for each, held in blocked.items()
            }

    def wait(self, is_stopping: Callable[[], bool]) -> bool:
        """Waits once for the transactions, and warns of those that stay open. Returns whether more can be read."""
        held, self._held = self._held, {}
        ends = self._wait.find_ends(held, is_stopping)
        return any(ends[each] > offsets.start for each, offsets in held.items())


def _find_blocked(client: Client, partitions: Collection[TopicPartition]) -> dict[TopicPartition, range]:
    """Returns the offsets from the first open transaction to the end, for each partition that has one.

    Partitions without a leader are left out, so that a worker still gets the jobs of the others.
    """
    wanted = dict.fromkeys(partitions, LATEST)
    ends, stable = list_offsets(client, wanted), list_offsets(client, wanted, isolation=1)
    held = {each: range(stable[each].offset, ends[each].offset) for each in stable if each in ends}
    return {each: offsets for each, offsets in held.items() if offsets}


def _read_own_level(client: Client, group: str) -> str | None:
    """Returns the isolation level that is set for the group: "" if there is none, and None if that is unknown."""
    resource = Resource(GROUP, group)
    try:
        entries = describe_configs(client, [resource], keys=[SHARE_ISOLATION])[resource]
    except ClientError:  # A worker needs no DescribeConfigs.
        return None
    return next(((each.value or "").lower() for each in entries if each.config_source != DEFAULT), "")


def share_isolation_command(group: str) -> str:
    return command("config", "set", "group", names=[group, f"{SHARE_ISOLATION}=read_committed"])
