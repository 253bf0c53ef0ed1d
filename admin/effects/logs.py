"""Reads the offsets and sizes of partitions, and remembers why some of them are unknown."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from admin.effects.readers import TIMEOUT_S
from client.client import Client
from client.errors import ClientError
from client.log_dirs import leader_sizes
from client.offsets import Offsets, leaders, list_offsets
from client.tiered_storage import tiered_partitions
from protocol.constants import EARLIEST, EARLIEST_LOCAL, LATEST
from protocol.ids import TopicPartition


class LogReader:
    """Each method leaves out the partitions that it cannot read, and adds them to `unknown`."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.unknown: dict[TopicPartition, str] = {}

    def look_up(self, wanted: Mapping[TopicPartition, int]) -> Offsets:
        """Returns the offset for each partition's timestamp, as ListOffsets does."""
        wanted = {key: each for key, each in wanted.items() if key not in self.unknown}
        try:
            with self._client.timeout(TIMEOUT_S):
                found, reason = list_offsets(self._client, wanted), "there is no leader"
        except ClientError as error:
            found, reason = {}, str(error)
        self.unknown |= dict.fromkeys(wanted.keys() - found.keys(), reason)
        return {key: each.offset for key, each in found.items()}

    def read_offsets(self, partitions: Collection[TopicPartition]) -> dict[TopicPartition, range]:
        starts = self.look_up(dict.fromkeys(partitions, EARLIEST))
        return {key: range(starts[key], end) for key, end in self.look_up(dict.fromkeys(starts, LATEST)).items()}

    def read_sizes(self, logs: Mapping[TopicPartition, range], tiered: Mapping[str, int]) -> dict[TopicPartition, int]:
        """Returns the bytes that count towards retention.bytes. `tiered` has the segment.bytes of tiered topics."""
        if not logs:
            return {}
        led = {key: each for key, each in leaders(self._client, {key.topic for key in logs}).items() if key in logs}
        local_starts = self.look_up({key: EARLIEST_LOCAL for key in logs if key.topic in tiered})
        partly_remote = [key for key, start in local_starts.items() if start > logs[key].start]
        with self._client.timeout(TIMEOUT_S):
            sizes = leader_sizes(self._client, led)
            remote = tiered_partitions(self._client, map(led.get, partly_remote))
        for key in logs.keys() - sizes.keys():
            self.unknown.setdefault(key, "the size is not reported, which needs the right to describe the cluster")
        for key in sizes.keys() & partly_remote:
            if (status := remote.get(key)) is None or status.remote_bytes is None:
                self.unknown[key] = "the size in the object store is not reported"
            else:  # The other local segments are also in the store. The active one's size is not reported.
                sizes[key] = status.remote_bytes + min(sizes[key], status.lag_bytes + tiered[key.topic])
        return {key: size for key, size in sizes.items() if key not in self.unknown}
