"""Sends transaction markers to partition leaders, and retries until every leader has written its markers.

A transaction's partitions are grouped by leader. Each remote broker gets one request at a time, with the markers that
were queued since the previous request. Leaders in this process are called without a connection.

If a marker cannot be written, the next step depends on the cause:

- The write failed. The marker is sent again after a pause, or as soon as the metadata changes. The leader is looked up
  again, because it may have changed.
- The partition has no leader. The marker waits for one. Kafka drops such markers, so their transactions never end in
  that partition.
- The partition is gone from the metadata. It needs no marker.
- The partition rejects the marker, because it knows a later producer or coordinator epoch. If this coordinator's epoch
  has risen since it sent the marker, the marker is sent again. Otherwise the transaction stays incomplete until its
  partition of `__transaction_state` is loaded again, as in Kafka.

The number of waiting markers needs no explicit limit, because each transactional id has at most one transaction.
Counterpart: TransactionMarkerChannelManager, TransactionMarkerRequestCompletionHandler.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable, Sequence, Set
from enum import Enum
from itertools import repeat
from typing import TYPE_CHECKING, Final, Protocol

from broker.coordinator.runtime.results import ResultOrFuture
from broker.coordinator.runtime.shard import TransactionMarker
from broker.coordinator.runtime.timers import Alarm, AlarmClock
from broker.coordinator.transactions.pending_markers import (
    MarkerErrors,
    PartitionMarker,
    PendingMarkers,
    report_written,
)
from broker.environment.environment import Clock
from broker.environment.time_slicing import group_by
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from broker.metadata.registrations import Endpoint
from protocol.constants import NO_LEADER
from protocol.errors import DecodeError, ErrorCode
from protocol.extensions.tags import Tag, decode_tag
from protocol.ids import TopicPartition, by_topic
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest, WriteTxnMarkersResponse
from protocol.schema import UnsupportedVersionError

if TYPE_CHECKING:
    from broker.network.peer import Peer

logger = logging.getLogger(__name__)

RETRY_S: Final = 0.1
PARTITIONS_OF_REQUEST: Final = 1000
ENTRIES_OF_REQUEST: Final = 200


class MarkerStatus(Enum):
    WRITTEN = "written"
    """The marker is written. Or no marker is needed, because the partition cannot have records of the transaction."""
    RETRY = "retry"
    REFUSED = "refused"
    """The marker was rejected, because the partition knows a later producer or coordinator epoch."""


_STATUS_BY_ERROR: Final = {
    ErrorCode.NONE: MarkerStatus.WRITTEN,
    ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT: MarkerStatus.WRITTEN,
    ErrorCode.UNSUPPORTED_VERSION: MarkerStatus.WRITTEN,
    ErrorCode.INVALID_PRODUCER_EPOCH: MarkerStatus.REFUSED,
    ErrorCode.TRANSACTION_COORDINATOR_FENCED: MarkerStatus.REFUSED,
}
"""Maps an error code in a WriteTxnMarkers response to the marker's status.

If an error code is not in this table, the marker is sent again. Kafka retries only certain errors, and treats
unexpected errors as fatal.
"""


class MarkerEntry:
    """One transaction's marker for the partitions that one broker leads.

    `coordinator_epoch` is the coordinator epoch with which the marker was last sent.
    """

    __slots__ = ("coordinator_epoch", "partitions", "pending")

    def __init__(self, pending: PendingMarkers, partitions: Sequence[TopicPartition]) -> None:
        self.pending = pending
        self.partitions = partitions
        self.coordinator_epoch = -1


def request_of(entries: Iterable[MarkerEntry]) -> WriteTxnMarkersRequest:
    return WriteTxnMarkersRequest(
        markers=[
            WriteTxnMarkersRequest.WritableTxnMarker(
                producer_id=entry.pending.producer_id,
                producer_epoch=entry.pending.epoch,
                transaction_result=entry.pending.is_commit,
                topics=[
                    WriteTxnMarkersRequest.WritableTxnMarkerTopic(name=topic, partition_indexes=partitions)
                    for topic, partitions in by_topic(entry.partitions).items()
                ],
                coordinator_epoch=entry.coordinator_epoch,
                transaction_version=entry.pending.transaction_version,
            )
            for entry in entries
        ]
    )


def _markers_of(entries: Iterable[MarkerEntry]) -> list[PartitionMarker]:
    markers: list[PartitionMarker] = []
    for entry in entries:
        pending = entry.pending
        marker = TransactionMarker(
            pending.producer_id, pending.epoch, entry.coordinator_epoch, pending.is_commit, pending.transaction_version
        )
        markers += zip(repeat(marker), entry.partitions)
    return markers


def errors_of(response: WriteTxnMarkersResponse) -> MarkerErrors:
    return {
        (marker.producer_id, TopicPartition(topic.name, partition.partition_index)): _code(partition.error_code)
        for marker in response.markers
        for topic in marker.topics
        for partition in topic.partitions
    }


def _synced_partitions(response: WriteTxnMarkersResponse) -> Set[TopicPartition]:
    try:
        return decode_tag(response, Tag.SYNCED_MARKERS, set[TopicPartition]) or set()
    except DecodeError:
        return set()


def _code(number: int) -> ErrorCode:
    try:
        return ErrorCode(number)
    except ValueError:
        return ErrorCode.UNKNOWN_SERVER_ERROR


class LocalMarkers(Protocol):
    """Writes transaction markers to the partitions that this broker leads."""

    def write_markers(self, markers: Sequence[PartitionMarker]) -> ResultOrFuture[MarkerErrors]:
        """Appends markers. The result has an error code for each partition, and is ready once the markers are
        replicated. Never raises an exception.
        """
        ...


class MarkerSender:
    """Sends transaction markers to partition leaders, and retries until the markers are written. Watches the metadata
    for new leaders.
    """

    def __init__(
        self,
        broker_id: int,
        local: LocalMarkers,
        image: Callable[[], MetadataImage],
        endpoint_of: Callable[[int], Endpoint | None],
        connect: Callable[[Endpoint], Peer],
        alarms: AlarmClock,
        clock: Clock,
    ) -> None:
        self._broker_id = broker_id
        self._local = local
        self._image = image
        self._endpoint_of = endpoint_of
        self._connect = connect
        self._alarms = alarms
        self._clock = clock
        self._queues: dict[int, _MarkerQueue] = {}
        self._local_entries: list[MarkerEntry] = []
        self._local_responses: set[asyncio.Future[MarkerErrors]] = set()
        self._waiting: list[MarkerEntry] = []
        """The markers that are waiting for a retry. Each retry looks up the partitions' leaders again."""
        self._alarm: Alarm | None = None
        self._is_closed = False

    @property
    def waiting_count(self) -> int:
        """The number of markers that are waiting for a retry, because the partition's leader is unknown or the write
        failed.
        """
        return len(self._waiting)

    def send(self, pending: PendingMarkers) -> None:
        partitions = sorted(pending.remaining)
        for start in range(0, len(partitions), PARTITIONS_OF_REQUEST):
            self._send_to_leaders(pending, partitions[start : start + PARTITIONS_OF_REQUEST])

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.topics_delta is not None or delta.cluster_delta is not None:
            self.on_leaders_changed()

    def on_leaders_changed(self) -> None:
        """Reroutes the queued markers after partitions have changed their leader or been deleted."""
        entries, self._waiting = self._waiting, []
        for broker_id, queue in list(self._queues.items()):
            entries += queue.take_if(lambda entry, of=broker_id: self._is_elsewhere(entry, of))  # type: ignore[misc]
        for entry in entries:
            self._send_to_leaders(entry.pending, entry.partitions)

    async def close(self) -> None:
        self._is_closed = True
        self._waiting.clear()
        self._local_entries.clear()
        if self._alarm is not None:
            self._alarm.cancel()
        for local_response in self._local_responses:
            local_response.cancel()
        queues = list(self._queues.values())
        self._queues.clear()
        await asyncio.gather(*(queue.close() for queue in queues))

    # ---- routing

    def _leader_of(self, partition: TopicPartition) -> int | None:
        """Returns the leader of a partition, or None if the partition does not exist any more."""
        topic = self._image().topics.by_name.get(partition.topic)
        registration = None if topic is None else topic.partitions.get(partition.partition)
        return None if registration is None else registration.leader

    def _is_elsewhere(self, entry: MarkerEntry, broker_id: int) -> bool:
        return any(self._leader_of(partition) != broker_id for partition in entry.partitions)

    def _send_to_leaders(self, pending: PendingMarkers, partitions: Sequence[TopicPartition]) -> None:
        if pending.is_cancelled or self._is_closed:
            return
        by_leader = group_by(partitions, self._leader_of)
        gone = by_leader.pop(None, None)
        for leader, of_leader in by_leader.items():
            assert leader is not None
            self._send_to(leader, MarkerEntry(pending, of_leader))
        if gone:
            logger.info(
                "%s needs no markers in %d partitions that are deleted, such as %s", pending, len(gone), gone[0]
            )
            # This is not called within `send`, whose caller is not ready for it.
            asyncio.get_running_loop().call_soon(report_written, [(pending, set(gone))])

    def _send_to(self, leader: int, entry: MarkerEntry) -> None:
        if leader == self._broker_id:
            self._local_entries.append(entry)
            if len(self._local_entries) == 1:
                asyncio.get_running_loop().call_soon(self._write_local)
            return
        endpoint = None if leader == NO_LEADER else self._endpoint_of(leader)
        if endpoint is None:
            self._send_later([entry])
            return
        queue = self._queues.get(leader)
        if queue is None or queue.endpoint != endpoint:
            left_over = [] if queue is None else queue.stop()
            queue = self._queues[leader] = _MarkerQueue(endpoint, self._connect(endpoint), self)
            queue.add(left_over)
        queue.add([entry])

    def _send_later(self, entries: Iterable[MarkerEntry]) -> None:
        if self._is_closed:
            return
        self._waiting += entries
        if self._waiting and self._alarm is None:
            self._alarm = self._alarms.schedule(self._clock.monotonic() + RETRY_S, self._on_alarm)

    def _on_alarm(self) -> None:
        self._alarm = None
        entries, self._waiting = self._waiting, []
        for entry in entries:
            self._send_to_leaders(entry.pending, entry.partitions)

    # ---- results

    def _write_local(self) -> None:
        entries, self._local_entries = self.ready(self._local_entries), []
        if not entries:
            return
        local_response = self._local.write_markers(_markers_of(entries))
        if not isinstance(local_response, asyncio.Future):
            self.on_response(entries, local_response)
            return

        def on_done(done: asyncio.Future[MarkerErrors]) -> None:
            self._local_responses.discard(done)
            error = None if done.cancelled() else done.exception()
            if error is not None:
                logger.error("markers could not be written here", exc_info=error)
            if done.cancelled() or error is not None:
                self._send_later(entries)
            else:
                self.on_response(entries, done.result())

        self._local_responses.add(local_response)
        local_response.add_done_callback(on_done)

    def ready(self, entries: Iterable[MarkerEntry]) -> list[MarkerEntry]:
        """Returns the markers in `entries` that must still be sent, and sets the current coordinator epoch in each."""
        wanted = []
        for entry in entries:
            epoch = entry.pending.coordinator_epoch()
            if epoch is not None and not entry.pending.is_cancelled:
                entry.coordinator_epoch = epoch
                wanted.append(entry)
        return wanted

    def on_response(
        self, entries: Iterable[MarkerEntry], errors: MarkerErrors, synced: Set[TopicPartition] = frozenset()
    ) -> None:
        report_written(
            [
                (entry.pending, self._handle_errors(entry, errors, synced))
                for entry in entries
                if not entry.pending.is_cancelled
            ]
        )

    def _handle_errors(
        self, entry: MarkerEntry, errors: MarkerErrors, synced: Set[TopicPartition]
    ) -> Set[TopicPartition]:
        """Handles each partition's result for the marker in `entry`. Returns the partitions that succeeded.

        The marker is normally sent again to the partitions that failed. But a partition may reject the marker because
        of an outdated epoch. The coordinator then stops sending this transaction's markers. But if the coordinator's
        own epoch has risen since the marker was sent, the marker is sent again.
        """
        pending = entry.pending
        written: set[TopicPartition] = set()
        again: list[TopicPartition] = []
        for partition in entry.partitions:
            # If the response leaves out a partition, its marker is sent again.
            error = errors.get((pending.producer_id, partition), ErrorCode.UNKNOWN_SERVER_ERROR)
            outcome = _STATUS_BY_ERROR.get(error, MarkerStatus.RETRY)
            if outcome is MarkerStatus.REFUSED and not self._is_of_earlier_epoch(entry):
                logger.error("%s is refused by %s: %s; it is not sent again", pending, partition, error.name)
                pending.cancel()
                return written
            if outcome is MarkerStatus.WRITTEN:
                written.add(partition)
            else:
                logger.debug("%s has to be sent to %s again: %s", pending, partition, error.name)
                again.append(partition)
        pending.synced_partitions |= written & synced
        if again:
            self._send_later([MarkerEntry(pending, again)])
        return written

    def _is_of_earlier_epoch(self, entry: MarkerEntry) -> bool:
        epoch = entry.pending.coordinator_epoch()
        return epoch is not None and entry.coordinator_epoch < epoch

    def failed(self, entries: Iterable[MarkerEntry]) -> None:
        """Schedules markers to be sent again, after a WriteTxnMarkers request got no response. The leader may not have
        written the markers.
        """
        self._send_later(entry for entry in entries if not entry.pending.is_cancelled)


class _MarkerQueue:
    """The queue of transaction markers to send to one remote broker."""

    def __init__(self, endpoint: Endpoint, peer: Peer, sender: MarkerSender) -> None:
        self.endpoint = endpoint
        self._peer = peer
        self._sender = sender
        self._queue: deque[MarkerEntry] = deque()
        self._on_the_way: list[MarkerEntry] = []
        self._task: asyncio.Task[None] | None = None
        self._asking: asyncio.Task[object] | None = None

    def add(self, entries: Iterable[MarkerEntry]) -> None:
        self._queue += entries
        if self._queue and self._task is None:
            self._task = asyncio.get_running_loop().create_task(self._run())

    def take_if(self, condition: Callable[[MarkerEntry], bool]) -> list[MarkerEntry]:
        """Removes and returns the queued markers that meet `condition`, such as markers for a partition with a new
        leader.

        A request may be in flight to the broker. If every marker in that request meets `condition`, the request is
        cancelled and its markers are retried later. This keeps them from waiting for a broker that may never respond.
        """
        taken = [entry for entry in self._queue if condition(entry)]
        if taken:
            self._queue = deque(entry for entry in self._queue if not condition(entry))
        if self._asking is not None and all(condition(entry) for entry in self._on_the_way):
            self._asking.cancel()
        return taken

    def stop(self) -> list[MarkerEntry]:
        """Closes the connection, and returns the entries that were not sent."""
        left_over = list(self._queue)
        self._queue.clear()
        self._peer.close()
        return left_over

    async def close(self) -> None:
        self.stop()
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait((self._task,))

    async def _run(self) -> None:
        try:
            while self._queue:
                self._on_the_way = self._sender.ready(self._next_request())
                if self._on_the_way:
                    await self._send_markers(self._on_the_way)
        finally:
            self._task = None

    def _next_request(self) -> list[MarkerEntry]:
        entries = [self._queue.popleft()]
        partitions_count = len(entries[0].partitions)
        while self._queue and len(entries) < ENTRIES_OF_REQUEST:
            partitions_count += len(self._queue[0].partitions)
            if partitions_count > PARTITIONS_OF_REQUEST:
                break
            entries.append(self._queue.popleft())
        return entries

    async def _send_markers(self, entries: list[MarkerEntry]) -> None:
        request = request_of(entries)
        self._asking = asyncio.get_running_loop().create_task(self._peer.send(request))
        try:
            await asyncio.wait((self._asking,))
        except asyncio.CancelledError:
            self._asking.cancel()
            raise
        requested, self._asking = self._asking, None
        try:
            response = requested.result()
        except (OSError, UnsupportedVersionError, asyncio.CancelledError) as error:
            logger.debug("markers could not be sent to %s: %s", self._peer, str(error) or repr(error))
            self._sender.failed(entries)
        else:
            assert isinstance(response, WriteTxnMarkersResponse)
            self._sender.on_response(entries, errors_of(response), _synced_partitions(response))
