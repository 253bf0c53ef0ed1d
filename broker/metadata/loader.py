"""The loader replays committed batches and snapshots into metadata images. It passes each new image to the publishers
(the components that act on metadata), in a fixed order.

Batches are queued and replayed in slices of a few milliseconds. At the end of a slice, the loader builds a new image
from everything replayed so far, and publishes it. If a metadata transaction is open, the loader waits for its end. So
one published image may include many new batches, but never half a batch or half a transaction.

Nothing is published until all records that the log had at startup have been replayed. The first delta that a publisher
receives is relative to an empty image.

A metadata transaction starts with a BeginTransactionRecord. At an EndTransactionRecord, all its changes are published
together. At an AbortTransactionRecord, its changes are dropped.

A failure here is fatal, because this node's state would differ from the log. Counterpart: MetadataLoader,
MetadataBatchLoader (KIP-868).
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from itertools import chain
from typing import Protocol

from broker.environment.environment import Clock
from broker.environment.time_slicing import slice_end_s
from broker.metadata.delta import ConfigFilter, MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, FeaturesImage, MetadataImage, MetadataProvenance
from broker.metadata.image_records import VersionedRecord, image_records
from broker.metadata.publishers import LoaderManifest, LongWork, Publisher
from broker.metadata.registrations import BrokerRegistration
from broker.metadata.unsupported import UnsupportedMetadataError
from protocol.ids import OffsetAndEpoch
from protocol.metadata.log import AbortTransactionRecord, BeginTransactionRecord, EndTransactionRecord
from protocol.schema import Message
from raft.events import ReplacedNodeError

logger = logging.getLogger(__name__)

# The clock is read once for this many records.
RECORDS_BETWEEN_CLOCK_READS = 16


class CommittedBatch(Protocol):
    """A committed batch of metadata records, as Raft delivers it. A control batch has offsets, but no records."""

    @property
    def base_offset(self) -> int: ...
    @property
    def last_offset(self) -> int: ...
    @property
    def epoch(self) -> int: ...
    @property
    def append_timestamp(self) -> int: ...
    @property
    def size_bytes(self) -> int: ...
    @property
    def records(self) -> Sequence[VersionedRecord]: ...


class LoadedSnapshot(Protocol):
    """A metadata snapshot, as Raft delivers it. `snapshot_id` has the offset of the first record after the snapshot."""

    @property
    def snapshot_id(self) -> OffsetAndEpoch: ...
    @property
    def last_contained_log_timestamp(self) -> int: ...
    @property
    def batches(self) -> Iterable[Sequence[VersionedRecord]]: ...


type Step = LongWork | None
"""The value that the metadata loader's generators yield when they pause. It is either a publisher's long-running work,
which must be awaited, or None if the time slice has ended."""


class MetadataLoader:
    def __init__(
        self,
        clock: Clock,
        high_watermark: Callable[[], int | None],
        on_fault: Callable[[Exception], None],
        is_known_config: ConfigFilter | None = None,
    ) -> None:
        """Creates a loader with an empty image. `high_watermark` returns Raft's high watermark, or None while it is
        unknown. `on_fault` must stop the process.
        """
        self._clock = clock
        self._high_watermark = high_watermark
        self._on_fault = on_fault
        self._is_known_config = is_known_config
        self._queue: deque[Iterator[Step]] = deque()
        self._publishers: list[Publisher] = []
        self._new_publishers: list[Publisher] = []
        self._idle_listeners: list[Callable[[], None]] = []
        self._leader_listeners: list[Callable[[int | None, int], None]] = []
        self._is_working = False
        self._is_closed = False
        self._is_catching_up = True
        self._task: asyncio.Task[None] | None = None
        self._slice_end_s = 0.0
        self._leader: tuple[int | None, int] = (None, 0)
        # The image that was published last, and the changes since. Before the first publish these are everything.
        self._image = EMPTY_IMAGE
        self._delta = MetadataDelta(EMPTY_IMAGE, is_known_config)
        self._position = EMPTY_IMAGE.provenance
        self._size_bytes = 0
        self._is_from_snapshot = False
        # The records of the open transaction, which are replayed when it ends.
        self._transaction: list[Message] | None = None
        self._transaction_offset: int | None = None

    @property
    def image(self) -> MetadataImage:
        """The current metadata image. It includes every replayed record, unless the record is in an open metadata
        transaction. At startup, this image is ahead of what the publishers have seen.
        """
        if self._position == self._image.provenance:
            return self._image
        return self._delta.apply(self._position)

    @property
    def features(self) -> FeaturesImage:
        """The feature levels as the `image` property would show them, without the cost of building that image."""
        changes = self._delta.features_delta
        return self._image.features if changes is None else changes.apply()

    def broker(self, broker_id: int) -> BrokerRegistration | None:
        """Returns a broker's registration as `image` would show it, without the cost of building that image."""
        changes = self._delta.cluster_delta
        return self._image.cluster.brokers.get(broker_id) if changes is None else changes.brokers.get(broker_id)

    @property
    def is_caught_up(self) -> bool:
        """Whether all records that the metadata log had when the node started have been replayed and published."""
        return not self._is_catching_up

    @property
    def is_replayed(self) -> bool:
        """Whether `image` includes all records that are known to be committed. They may not have been published yet."""
        high_watermark = self._high_watermark()
        return high_watermark is not None and self._position.offset >= high_watermark - 1

    @property
    def published_offset(self) -> int:
        """The offset of the last metadata record that has been published on this node; -1 before the first publish."""
        return -1 if self._is_catching_up else self._image.offset

    @property
    def is_idle(self) -> bool:
        """Whether the loader is idle: it has replayed all batches that it has received. Their changes are also
        published, unless a metadata transaction is still open."""
        return not self._is_working

    @property
    def transaction_offset(self) -> int | None:
        """The offset at which the open metadata transaction began, None if there is none."""
        return self._transaction_offset

    def install(self, *publishers: Publisher) -> None:
        """Adds metadata publishers after the existing ones. The publishers get each metadata change in the order in
        which they were installed.

        New publishers get their first image in the next iteration of the event loop. So the publishers of several
        consecutive calls start together.
        """
        self._new_publishers += publishers
        asyncio.get_running_loop().call_soon(self._work)

    def add_idle_listener(self, listener: Callable[[], None]) -> None:
        """Registers a listener that is called whenever the loader becomes idle."""
        self._idle_listeners.append(listener)

    def add_leader_listener(self, listener: Callable[[int | None, int], None]) -> None:
        """Registers a listener that is called with the leader id and epoch when the quorum leader changes.

        Leader changes and committed batches are delivered in log order. So when a listener hears that this node was
        elected, the loader has received all earlier commits. The loader may not have replayed them yet.
        """
        self._leader_listeners.append(listener)

    def on_commit(self, batch: CommittedBatch) -> None:
        self._queue.append(self._replay_batch(batch))
        self._work()

    def on_load_snapshot(self, snapshot: LoadedSnapshot) -> None:
        self._queue.append(self._replay_snapshot(snapshot))
        self._work()

    def on_leader_change(self, leader_id: int | None, epoch: int) -> None:
        self._leader = (leader_id, epoch)
        for listener in self._leader_listeners:
            listener(leader_id, epoch)
        self._work()  # The high watermark may have become known.

    def close(self) -> None:
        self._is_closed = True
        self._queue.clear()
        if self._task is not None:
            self._task.cancel()

    def _work(self) -> None:
        """Replays and publishes the queued batches. If that takes more than one time slice, an asyncio task does the
        rest.
        """
        if self._is_working or self._is_closed:
            return
        self._is_working = True
        self._slice_end_s = slice_end_s(self._clock)
        steps = self._steps()
        try:
            for step in steps:
                self._task = asyncio.get_running_loop().create_task(self._continue_in_slices(step, steps))
                return
        except Exception as error:
            self._fail(error)
        else:
            self._become_idle()

    async def _continue_in_slices(self, step: Step, steps: Iterator[Step]) -> None:
        """Finishes replaying and publishing the queued metadata, in short time slices. Other tasks run between the
        slices."""
        try:
            for each in chain((step,), steps):
                await (asyncio.sleep(0) if each is None else each())
                self._slice_end_s = slice_end_s(self._clock)
        except Exception as error:
            self._fail(error)
        else:
            self._task = None
            self._become_idle()

    def _become_idle(self) -> None:
        self._is_working = False
        for listener in self._idle_listeners:
            listener()

    def _fail(self, error: Exception) -> None:
        self._is_closed = True
        if not isinstance(error, UnsupportedMetadataError | ReplacedNodeError):  # These have their own message.
            logger.critical("The metadata log cannot be applied past offset %d.", self._position.offset, exc_info=error)
        self._on_fault(error)

    def _is_slice_over(self) -> bool:
        return self._clock.monotonic() >= self._slice_end_s

    def _steps(self) -> Iterator[Step]:
        while True:
            while self._queue:
                yield from self._queue.popleft()
                if self._is_slice_over():
                    break
            if not (self._queue and self._is_catching_up):
                yield from self._pause_if_due()
                yield from self._publish()
            if self._new_publishers and not self._is_catching_up:
                yield from self._initialize()
            if not self._queue:
                return
            yield from self._pause_if_due()

    def _pause_if_due(self) -> Iterator[Step]:
        if self._is_slice_over():
            yield None

    def _replay_batch(self, batch: CommittedBatch) -> Iterator[Step]:
        for index, (record, _) in enumerate(batch.records):
            if index % RECORDS_BETWEEN_CLOCK_READS == RECORDS_BETWEEN_CLOCK_READS - 1:
                yield from self._pause_if_due()
            offset = batch.base_offset + index
            if isinstance(record, BeginTransactionRecord):
                self._begin_transaction(batch, offset)
            elif isinstance(record, EndTransactionRecord | AbortTransactionRecord):
                yield from self._end_transaction(offset, is_abort=isinstance(record, AbortTransactionRecord))
            elif self._transaction is not None:
                self._transaction.append(record)
            else:
                self._delta.replay(record)
        if self._transaction is None:
            self._position = MetadataProvenance(batch.last_offset, batch.epoch, batch.append_timestamp, True)
        self._size_bytes += batch.size_bytes

    def _begin_transaction(self, batch: CommittedBatch, offset: int) -> None:
        if self._transaction is not None:
            raise ValueError(f"a metadata transaction begins at {offset} within that of {self._transaction_offset}")
        self._transaction = []
        self._transaction_offset = offset
        if offset > batch.base_offset:
            # Records before it in the same batch count even if the transaction does not end in this batch.
            self._position = MetadataProvenance(offset - 1, batch.epoch, batch.append_timestamp, False)

    def _end_transaction(self, offset: int, *, is_abort: bool) -> Iterator[Step]:
        if self._transaction is None:
            raise ValueError(f"a metadata transaction ends at {offset} that never began")
        records, self._transaction, self._transaction_offset = self._transaction, None, None
        for record in () if is_abort else records:
            self._delta.replay(record)
            yield from self._pause_if_due()

    def _replay_snapshot(self, snapshot: LoadedSnapshot) -> Iterator[Step]:
        """Replays a snapshot.

        A snapshot has the complete metadata, so the loader drops any changes that it has replayed but not yet
        published.
        """
        self._delta = MetadataDelta(self._image, self._is_known_config)
        self._transaction = self._transaction_offset = None
        for batch in snapshot.batches:
            for record, _ in batch:
                self._delta.replay(record)
            yield from self._pause_if_due()
        self._delta.finish_snapshot()
        offset, epoch = snapshot.snapshot_id
        self._position = MetadataProvenance(offset - 1, epoch, snapshot.last_contained_log_timestamp, True)
        self._is_from_snapshot = True
        yield from self._publish()

    def _publish(self) -> Iterator[Step]:
        if self._position == self._image.provenance or (self._is_catching_up and not self._has_caught_up()):
            return
        delta = self._delta
        image = yield from self._applied(delta)
        manifest = LoaderManifest(self._is_from_snapshot or self._is_catching_up, self._size_bytes, *self._leader)
        if self._is_catching_up:
            # This delta starts from nothing, so publishers that were installed meanwhile need no other.
            logger.info("The metadata log has been replayed up to offset %d.", image.offset)
            self._is_catching_up = False
            self._publishers, self._new_publishers = self._new_publishers, []
        self._image = image
        self._delta = MetadataDelta(image, self._is_known_config)
        self._size_bytes = 0
        self._is_from_snapshot = False
        for publisher in tuple(self._publishers):
            yield from self._pause_if_due()
            work = publisher.on_metadata(delta, image, manifest)
            if work is not None:
                yield work
        yield from self._pause_if_due()

    def _applied(self, delta: MetadataDelta) -> Generator[Step, None, MetadataImage]:
        applying = delta.apply_in_steps(self._position)
        while True:
            for _ in range(RECORDS_BETWEEN_CLOCK_READS):
                try:
                    next(applying)
                except StopIteration as end:
                    image: MetadataImage = end.value
                    return image
            yield from self._pause_if_due()

    def _has_caught_up(self) -> bool:
        if not self._new_publishers:
            return False  # There is no publisher yet. Waiting spares the first one a second replay.
        if not self.is_replayed:
            return False
        return self._delta.features_delta is not None  # The bootstrap records have been replayed.

    def _initialize(self) -> Iterator[Step]:
        """Passes the complete metadata image to publishers that were installed too late to get the first image."""
        delta = MetadataDelta(EMPTY_IMAGE, self._is_known_config)
        for record, _ in image_records(self._image):
            delta.replay(record)
            yield from self._pause_if_due()
        manifest = LoaderManifest(True, 0, *self._leader)
        publishers, self._new_publishers = self._new_publishers, []
        for publisher in publishers:
            self._publishers.append(publisher)
            work = publisher.on_metadata(delta, self._image, manifest)
            if work is not None:
                yield work
