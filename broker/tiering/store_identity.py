"""Keeps tiered storage from uploading or deleting segments in an object store that is not this cluster's, such as an
empty mount point.

The store contains an object with a random id, and each broker remembers that id. If the store's id is missing or is not
the remembered one, the broker accepts the store only in these cases:

- The broker remembers an id, and the store contains the newest segment listed in the remote log metadata.
- The broker remembers no id, and the store contains at least one of a small sample of the listed segments.
- The metadata lists no segments, and the store has an id.
- The metadata lists no segments, and the broker remembers no id.
- The operator has accepted the store with `barnabas.tiered.accept.store`. That setting names one specific store, so it
  can safely stay set.

Apache Kafka has no counterpart.
"""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Callable
from contextlib import suppress
from operator import attrgetter
from typing import Final

from broker.environment.known_store import KnownStoreFile
from broker.tiering.context import TieringContext
from broker.tiering.metadata_topic import MetadataTopic
from broker.tiering.storage_manager import RemoteStorageManager
from broker.tiering.work_queue import WorkQueue
from protocol.extensions.files import TIERED_STORE_ID_PREFIX
from protocol.extensions.safeguards import Reason
from protocol.ids import derived_id, uuid_from_string, uuid_to_string
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from storage.remote.errors import (
    DamagedCopyError,
    ObjectArchivedError,
    ObjectNotFoundError,
    StoreAccessError,
    StoreError,
    StoreUnavailableError,
    WrongStoreError,
)
from storage.remote.segment_format import MANIFEST_SUFFIX, segment_name
from storage.remote.segment_metadata import RemoteSegment

SAMPLED_SEGMENTS: Final = 16


class StoreIdentity:
    def __init__(
        self,
        context: TieringContext,
        metadata: MetadataTopic,
        storage: RemoteStorageManager,
        known: KnownStoreFile,
        on_right: Callable[[], None],
    ) -> None:
        self._context = context
        self._metadata = metadata
        self._storage = storage
        self._known = known
        self._on_right = on_right
        self._key = TIERED_STORE_ID_PREFIX + context.cluster_id
        self._new_id = uuid_to_string(context.random.uuid())
        self._lock = asyncio.Lock()
        self._is_in_doubt = True
        self._accepted: str | None = None
        self.problem = ""
        """The reason why the object store is not the one that this cluster has used before. Empty if no such mismatch
        has been found.
        """
        self.queue = WorkQueue("a check of the store's id", self._step, lambda: 1)

    @property
    def may_be_right(self) -> bool:
        """Whether uploads and deletions may be tried, because the object store may be this cluster's.

        The value is False in two cases:

        - The store has turned out not to be this cluster's.
        - The store cannot be checked yet, because the broker remembers no store id and is still loading the remote log
          metadata. Uploads then wait, instead of being tried and counted as failed.
        """
        return not self.problem and (bool(self._known.store.id) or self._metadata.is_complete or not self._is_in_doubt)

    def doubt(self) -> None:
        self._is_in_doubt = True

    def schedule(self) -> None:
        """Queues a check of the store's id, if there is reason to doubt that the object store belongs to this cluster.
        One such reason is a change of `barnabas.tiered.accept.store`.

        There is no periodic check. The broker's child process for object store I/O exits when it is idle, and periodic
        checks would keep it running.
        """
        # A broker that has not seen the accepted store would later accept any empty one in its place.
        if (accepted := self._context.config.barnabas_tiered_accept_store) != self._accepted:
            self._accepted, self._is_in_doubt = accepted, True
        if self._is_in_doubt and self._metadata.exists and self._context.guards.may_write():
            self.queue.add(self._key)

    async def _step(self, _: str) -> bool:
        with suppress(StoreError):  # The next round tries again, and an outage has its own report.
            await self.confirm()
        return False

    async def confirm(self) -> None:
        """Checks immediately that the object store belongs to this cluster. Raises StoreError if it does not."""
        if self.problem or not self._known.store.id or await self._read_id() != self._known.store.id:
            async with self._lock:
                await self._examine()
        self._is_in_doubt = False

    async def _read_id(self) -> str | None:
        """Reads the id object from the object store. Returns None if the store has no such object, and an empty string
        if the object is damaged.
        """
        try:
            return uuid_to_string(uuid_from_string((await self._storage.read_object(self._key)).decode()))
        except ObjectNotFoundError:
            return None
        except DamagedCopyError, ValueError:
            return ""
        except StoreAccessError:
            if self._known.store.id:
                raise
            return None  # Without the permission to list, S3 denies the read of a missing object.

    async def _examine(self) -> None:
        known, found = self._known.store.id, await self._read_id()
        # Derived, so that all brokers name the same command.
        store_id = found or (uuid_to_string(derived_id(known)) if known else self._new_id)
        safeguards = self._context.replicas.safeguards
        if store_id not in (known, self._context.config.barnabas_tiered_accept_store):
            if not await self._fits_recorded_segments(has_id=found is not None):
                url = self._storage.settings.mask(str(self._storage.settings.location))
                self.problem = (
                    f"{url} is not the store that this cluster has used, but perhaps an empty mount point or another "
                    "bucket. No segment is copied to it or deleted from it"
                )
                safeguards.replace(Reason.TIERED_STORE_REPLACED, {f"store {store_id}": self.problem})
                self.doubt()
                raise WrongStoreError(self.problem)
            store_id = found or known or store_id
        with suppress(StoreAccessError):  # A full store gets its id once deletions have made room.
            if not found:
                await self._storage.write_object(self._key, store_id.encode())
            await self._known.remember(store_id)
        safeguards.replace(Reason.TIERED_STORE_REPLACED, {})
        if self.problem:
            self.problem = ""
            self._on_right()

    async def _fits_recorded_segments(self, *, has_id: bool) -> bool:
        sample = self._sample()
        for segment in sample:
            with suppress(ObjectNotFoundError):
                with suppress(ObjectArchivedError):
                    await self._storage.read_object(segment_name(segment) + MANIFEST_SUFFIX)
                return True
        state = self._metadata.state
        is_outdated = any(state.partition(each.topic_id, each.partition).by_id.get(each.id) != each for each in sample)
        if is_outdated or not self._metadata.is_complete:
            raise StoreUnavailableError(f"the store cannot be compared with {REMOTE_LOG_METADATA_TOPIC} yet")
        return not sample and (has_id or not self._known.store.id)

    def _sample(self) -> list[RemoteSegment]:
        logs = [each.finished for each in self._metadata.state.partitions.values() if each.finished]
        segments = {each.id: each for log in logs for each in (log[-1], log[len(log) // 2], log[0])}
        count = 1 if self._known.store.id else SAMPLED_SEGMENTS
        return heapq.nlargest(count, segments.values(), key=attrgetter("event_timestamp_ms"))
