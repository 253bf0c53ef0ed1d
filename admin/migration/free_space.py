"""Keeps a copy from filling the destination's disks, on which live topics need room too.

Retention deletes nothing in a copy, and a follower cannot refuse its leader's records. So the command watches the disks
of all replicas.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final, NamedTuple

from client.client import Client
from client.errors import ClientError, UnreachableError
from client.log_dirs import Directory, describe_log_dirs
from common.quantities import size_text
from protocol.ids import TopicPartition

KEPT_FREE_SHARE: Final = 0.2
KEPT_FREE_BYTES_MAX: Final = 5 << 30
UNMEASURED_BYTES_MAX: Final = 256 << 20
TIMEOUT_S: Final = 5.0


class FreeSpace(NamedTuple):
    """The space in one log directory."""

    place: str
    free_bytes: int
    kept_bytes: int
    """How much a copy leaves free."""

    @property
    def spare_bytes(self) -> int:
        return max(self.free_bytes - self.kept_bytes, 0)

    def __str__(self) -> str:
        return f"{self.place} has {size_text(self.free_bytes)} free, and other topics keep {size_text(self.kept_bytes)}"


def find_least_space(client: Client, partitions: Collection[TopicPartition] = ()) -> FreeSpace | None:
    """Measures the directories that have these partitions, or else all. Returns None if no disk tells its size."""
    with client.timeout(TIMEOUT_S):
        directories, failures = describe_log_dirs(client, client.retry(client.view).nodes, partitions)
    for broker, error in failures.items():
        if not isinstance(error, UnreachableError):  # A broker that is down gets no records.
            raise ClientError(f"Cannot measure the disks of broker {broker}: {error}")
    spaces = (_describe(each) for each in directories if each.total_bytes and (each.sizes or not partitions))
    return min(spaces, key=lambda each: each.spare_bytes, default=None)


def _describe(directory: Directory) -> FreeSpace:
    kept_bytes = min(int((directory.total_bytes or 0) * KEPT_FREE_SHARE), KEPT_FREE_BYTES_MAX)
    return FreeSpace(f"{directory.path} of broker {directory.broker}", directory.usable_bytes or 0, kept_bytes)


class DiskGuard:
    def __init__(self, client: Client) -> None:
        self._client = client
        self._allowance = 0

    def claim(self, size: int, partitions: Collection[TopicPartition]) -> None:
        """Raises ClientError unless the replicas of the partitions have room for `size` more bytes."""
        self._allowance -= size
        if self._allowance >= 0 or (space := find_least_space(self._client, partitions)) is None:
            return
        if size > space.spare_bytes:
            raise ClientError(
                f"The copy has stopped before it fills a disk: {space}.\nEnlarge the disk, delete a copy, or wait "
                "until tiered copies are uploaded. Then repeat the command, which continues where it has stopped"
            )
        # Producers write meanwhile, and several nodes may share one disk.
        self._allowance = min((space.spare_bytes - size) // 4, UNMEASURED_BYTES_MAX)
