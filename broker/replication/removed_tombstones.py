"""Remembers the offset up to which compaction has removed each log's tombstones or transaction markers.

A follower that never copies a tombstone keeps the deleted key forever. Likewise, a follower that misses a marker never
learns that the transaction has ended. Compaction therefore keeps tombstones and markers while a replica is out of sync.
But a replica can also fall behind after their removal, for example when its disk is restored from a snapshot.

So whenever a follower fetches from below the stored offset, the leader includes that offset in its response. The
follower's reaction depends on its own log:

- If the log is empty, the follower stores the leader's offset, and appends the fetched records.
- If the follower began to copy the log from scratch after the tombstones were removed, it appends the fetched records.
- Otherwise the follower may have missed tombstones, and copies the log again (`broker/repair/recopy.py`).

The stored offset is made durable before the compacted segment replaces the old one. Apache Kafka and earlier Barnabas
releases neither store nor send this offset, and their followers ignore it. Tombstones that these versions remove are
not tracked, but an offset that is already stored stays valid.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

import msgspec

from broker.environment.environment import Environment
from broker.metadata.image import MetadataImage
from broker.replication.replica import Replica
from protocol.errors import StorageError
from protocol.extensions.files import REMOVED_TOMBSTONES
from protocol.ids import Uuid
from protocol.records.crc import crc32c
from storage.failures import storage_error

logger = logging.getLogger(__name__)

_CRC_BYTES: Final = 4
_Key = tuple[Uuid, int]


class _Removal(msgspec.Struct, frozen=True, array_like=True, gc=False):
    end_offset: int
    leader_epoch: int
    """The partition's leader epoch when the tombstones were removed. After an unclean election, a later epoch may have
    new records at the same offsets, and the removal does not apply to the new records."""
    is_copied: bool
    """Whether the follower is still copying this log from scratch, and began after the tombstones were removed.

    Normally, a follower must copy the log again if its log ends below `end_offset`. The reason is that the follower may
    have an old record for a key, and will never get the tombstone for that key. But if this flag is set, the follower
    has never fetched such old records, and so may continue.
    """


def _key(replica: Replica) -> _Key:
    return replica.topic_id, replica.topic_partition.partition


class RemovedTombstones:
    """Stores the offset up to which each log's tombstones were removed. One file covers all log directories, so that a
    log's entry stays valid when the log moves to another directory.
    """

    def __init__(self, environment: Environment, directory: str, image: Callable[[], MetadataImage]) -> None:
        self._files = environment.files
        self._executor = environment.executor.lane("removed-tombstones")
        self._directory = directory
        self._path = f"{directory}/{REMOVED_TOMBSTONES}"
        self._image = image
        self._removals: dict[_Key, _Removal] = {}
        self._stored: dict[_Key, _Removal] = {}
        self._lock = asyncio.Lock()
        self.outdated: dict[Replica, int] = {}
        """This broker's follower replicas that must copy their logs again, because the leader removed tombstones before
        these replicas had fetched them. Maps each replica to the leader epoch in which the problem was detected.
        """

    def end_offset(self, replica: Replica) -> int:
        """Returns the offset after the last tombstone or transaction marker that compaction has removed from this log;
        0 if none is known.
        """
        removal = self._removals.get(_key(replica))
        if removal is None:
            return 0
        epoch_end = replica.log.leader_epochs.end_offset_for(removal.leader_epoch, removal.end_offset).offset
        return removal.end_offset if epoch_end < 0 else min(removal.end_offset, epoch_end)

    async def record_compaction(self, replica: Replica, end_offset: int) -> None:
        """Durably records that compaction removes tombstones below `end_offset`. Raises StorageError."""
        if end_offset > self.end_offset(replica):
            self._removals[_key(replica)] = _Removal(end_offset, replica.state.leader_epoch, is_copied=False)
        await self._store()

    def record_copy(self, replica: Replica, end_offset: int) -> None:
        """Notes that a follower begins to copy its log from scratch. `end_offset` is the offset up to which the leader
        has removed tombstones.

        The note is not saved to disk until the next `store_changes`. If the node crashes before that, the follower may
        have to start the copy again.
        """
        self._removals[_key(replica)] = _Removal(end_offset, replica.state.leader_epoch, is_copied=True)

    def finish_copies(self, replicas: Mapping[_Key, Replica]) -> None:
        """Clears the `is_copied` flag of each log that a follower has finished copying from scratch.

        For example, suppose that the leader has removed tombstones up to offset 500. During the copy, the flag allows
        the follower to append records below offset 500. The copy is finished once the follower's log is synced up to
        offset 500. If the follower later loses records and falls back below offset 500, it must copy the log again.
        """
        for key, each in self._removals.items():
            if each.is_copied and key in replicas and replicas[key].log.synced_end >= each.end_offset:
                self._removals[key] = msgspec.structs.replace(each, is_copied=False)

    def forget_deleted_topics(self) -> None:
        """Drops the entries of topics that no longer exist. Call this only once the metadata has caught up."""
        topics = self._image().topics.by_id
        self._removals = {key: each for key, each in self._removals.items() if key[0] in topics}

    def admit_records(self, replica: Replica, leaders_end_offset: int) -> bool:
        """Returns whether a follower may append fetched records. Called if the leader has removed tombstones that the
        follower has not fetched.

        The leader has removed tombstones up to `leaders_end_offset`, and the follower's log ends below that offset. The
        result is True if the follower's log is empty, or if the follower began to copy the log from scratch after the
        tombstones were removed. Otherwise the follower may have missed tombstones. The replica is then added to
        `outdated`, and must copy the log again.
        """
        if replica.log.is_empty:
            self.record_copy(replica, leaders_end_offset)
        own = self._removals.get(_key(replica))
        if own is not None and own.is_copied and self.end_offset(replica) >= leaders_end_offset:
            return True
        self.outdated[replica] = replica.state.leader_epoch
        return False

    async def load(self) -> None:
        try:
            data = await self._executor.run(self._files.read_bytes, self._path)
        except FileNotFoundError:
            return
        except OSError as error:
            logger.warning("%s is ignored: %s", self._path, error)
            return
        body = data[_CRC_BYTES:]
        if not body or crc32c(body) != int.from_bytes(data[:_CRC_BYTES]):
            logger.warning("%s is ignored: it does not match its checksum", self._path)
            return
        self._removals = msgspec.msgpack.decode(body, type=dict[_Key, _Removal])
        self._stored = dict(self._removals)

    async def store_changes(self) -> None:
        """Writes any unsaved changes to the file that records the removed tombstones. Call this periodically.

        A failed write is ignored, because the next call tries again. A disk failure is reported by the partitions'
        logs.
        """
        with suppress(StorageError):
            await self._store()

    async def _store(self) -> None:
        async with self._lock:
            removals = dict(self._removals)
            if removals == self._stored:
                return
            body = msgspec.msgpack.encode(removals)
            data = crc32c(body).to_bytes(_CRC_BYTES) + body
            try:
                await self._executor.run(self._files.write_atomically, self._path, data)
            except OSError as error:
                raise storage_error(self._directory, error, f"writing {REMOVED_TOMBSTONES}") from error
            self._stored = removals
