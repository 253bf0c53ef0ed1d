"""Keeps `consume --queue` from printing records of aborted or open transactions.

A queue's isolation level is a setting of its share group, which also applies to the group's other workers. So the
command does not change it. If the group has not set one, the command looks up the outcome of each transaction itself,
with a read_committed fetch.
"""

from __future__ import annotations

import time
from bisect import bisect_right
from functools import cached_property
from typing import Final

from admin.columns import Records
from client.advice import command
from client.client import Client
from client.configs import DEFAULT, GROUP, Resource, describe_configs
from client.errors import ClientError
from client.range_reader import Missing, RangeReader, damage_error
from client.reader import FetchConfig
from protocol.errors import DecodeError
from protocol.ids import TopicPartition

SHARE_ISOLATION: Final = "share.isolation.level"
WAIT_S: Final = 10.0
"""How long to wait for an open transaction. The records are locked meanwhile, and a lock lasts 30 s by default."""
STALL_S: Final = 30.0
_LAST_OFFSET: Final = 1 << 62


class AbortedFilter:
    def __init__(self, client: Client, group: str) -> None:
        self._client, self._group = client, group
        self._reader = RangeReader(client, FetchConfig(max_wait_ms=100, is_committed=True, prefetches=False), STALL_S)
        self._known: dict[TopicPartition, tuple[range, list[range]]] = {}
        """For each partition, the offsets that the latest fetch has covered, and those of its committed batches."""

    def __enter__(self) -> AbortedFilter:
        return self

    def __exit__(self, *details: object) -> None:
        self._reader.__exit__(*details)

    def is_aborted(self, records: Records) -> bool:
        """Whether records of one batch must be left out. Raises ClientError if their transaction stays open."""
        if not records.is_transactional or self._has_own_level:
            return False
        where, offset = records.partition, records.offsets()[0]
        if where not in self._known or offset not in self._known[where][0]:
            self._known[where] = self._fetch(where, offset)
        committed = self._known[where][1]
        at = bisect_right(committed, offset, key=lambda each: each.start)
        return not (at and offset in committed[at - 1])

    def _fetch(self, where: TopicPartition, offset: int) -> tuple[range, list[range]]:
        until_s = time.monotonic() + WAIT_S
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
        resource = Resource(GROUP, self._group)
        try:
            entries = describe_configs(self._client, [resource], keys=[SHARE_ISOLATION])[resource]
        except ClientError:  # A worker needs no DescribeConfigs.
            return False
        return any(each.config_source != DEFAULT for each in entries)


def share_isolation_command(group: str) -> str:
    return command("config", "set", "group", names=[group, f"{SHARE_ISOLATION}=read_committed"])
