"""The share partitions and share sessions of a broker, by group.

A share partition is loaded by the first fetch that names it. It is closed when one of these happens:

- This broker stops leading the partition.
- The topic is deleted.
- The group's last session on this broker ends.

Counterpart: SharePartitionManager, SharePartitionCache.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property, partial
from typing import TYPE_CHECKING

from broker.environment.deferred import Deferred
from broker.metadata.delta import MetadataDelta
from broker.sharing.acquisition import AcquireParams
from broker.sharing.context import SharingContext
from broker.sharing.in_flight import AcknowledgementBatch
from broker.sharing.runs import Run
from broker.sharing.sessions import SessionConnection, ShareSession, ShareSessions
from broker.sharing.share_fetch import FetchLimits, PartitionData, PartitionId, PartitionResponses, ShareFetch
from broker.sharing.share_group import ShareGroup
from broker.sharing.share_partition import SharePartition
from protocol.errors import ApiError, ErrorCode
from protocol.features import SHARE_VERSION

if TYPE_CHECKING:
    from broker.sharing.dead_letters import DeadLetterWriter


type PartitionErrors = dict[PartitionId, ApiError | None]


class Acknowledgements(Deferred[PartitionErrors]):
    """The acknowledgements of one request. The result is `errors`, with the outcome for each partition."""

    __slots__ = ("_open", "errors")

    def __init__(self) -> None:
        super().__init__()
        self.errors: PartitionErrors = {}
        self._open = 1

    def add(self, session: ShareSession, partition_id: PartitionId, batches: Sequence[AcknowledgementBatch]) -> None:
        self._open += 1
        partition = session.group.find(partition_id)
        try:
            if partition is None:
                raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION.message)
            partition.acknowledge(session.member_id, batches, partial(self._on_written, partition_id))
        except ApiError as error:
            self._on_written(partition_id, error.with_traceback(None))

    def seal(self) -> None:
        """Signals that `add` has been called for all partitions of the request.

        This object's result becomes ready once every partition's write to the share coordinator has succeeded or
        failed.
        """
        self._count_down()

    def _on_written(self, partition_id: PartitionId, error: ApiError | None) -> None:
        self.errors[partition_id] = error
        self._count_down()

    def _count_down(self) -> None:
        self._open -= 1
        if not self._open:
            self.give(self.errors)


class SharePartitionManager:
    def __init__(self, context: SharingContext) -> None:
        self.context = context
        self.sessions = ShareSessions(self._evict)
        self._groups: dict[str, ShareGroup] = {}
        self._is_shut_down = False

    @cached_property
    def dead_letters(self) -> DeadLetterWriter:
        from broker.sharing.dead_letters import DeadLetterWriter  # Most groups have no such topic.

        return DeadLetterWriter(self.context)

    def _write_dead_letters(self, source: SharePartition, runs: Sequence[Run], on_done: Callable[[], None]) -> None:
        self.dead_letters.add(source, runs, on_done)

    def partitions(self, group_id: str | None = None) -> list[SharePartition]:
        groups = [group for group in self._groups.values() if group_id in (None, group.group_id)]
        return [partition for group in groups for partition in group.partitions.values()]

    # Sessions.

    def open_session(self, group_id: str, member_id: str, connection: SessionConnection) -> ShareSession | None:
        """Opens a share session for a member, replacing the member's earlier session. Returns None if the broker is at
        its session limit.
        """
        if not connection.is_open:
            raise ApiError(ErrorCode.SHARE_SESSION_NOT_FOUND)  # Nothing would ever end the session.
        earlier = self.sessions.find(group_id, member_id)
        if earlier is not None:
            self.sessions.remove(earlier)
        if len(self.sessions) >= self.context.layers().effective.group_share_max_share_sessions:
            return None
        group = self._groups.get(group_id)
        if group is None:
            group = self._groups[group_id] = ShareGroup(
                self.context, group_id, self._write_dead_letters, self.forget_if_empty
            )
        session = ShareSession(group, member_id, connection)
        self.sessions.add(session)
        return session

    def close_session(self, session: ShareSession) -> None:
        """Ends a share session, and releases the records that its member holds."""
        if not self.sessions.remove(session):
            return
        group = session.group
        for partition in list(group.partitions.values()):
            partition.release(session.member_id)
            group.retire(partition)
        self.forget_if_empty(group)

    def _evict(self, session: ShareSession) -> None:
        self.context.counters.session_evictions += 1
        self.close_session(session)

    def forget_if_empty(self, group: ShareGroup) -> None:
        if not (group.sessions_count or group.partitions) and self._groups.get(group.group_id) is group:
            del self._groups[group.group_id]

    # Fetching.

    def fetch(
        self,
        session: ShareSession,
        params: AcquireParams,
        limits: FetchLimits,
        is_refused: Callable[[str], bool] | None,
    ) -> ShareFetch:
        """Starts a fetch of the session's partitions. `is_refused` tells whether the member is denied access to a
        topic.
        """
        session.end_fetch()
        group, wants_records = session.group, limits.max_records > 0 and limits.max_bytes > 0
        partitions: list[SharePartition] = []
        responses: PartitionResponses = {}
        loaded_before = len(group.partitions)
        for partition_id, entry in session.partitions.items():
            if entry.topic is None:
                topic = self.context.image().topics.by_id.get(partition_id[0])
                entry.topic = None if topic is None else topic.name
            if entry.topic is None:
                code = ErrorCode.UNKNOWN_TOPIC_ID
            elif is_refused is not None and is_refused(entry.topic):
                code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
            elif not wants_records:
                continue
            elif not self._is_shut_down and (partition := group.open(partition_id, is_new_to_session=entry.is_new)):
                entry.is_new = False
                partitions.append(partition)
                continue
            else:
                code = group.leadership_error(partition_id)
            responses[partition_id] = PartitionData(partition_index=partition_id[1], error_code=code)
        if len(group.partitions) > loaded_before:
            limits = limits._replace(is_one_partition=True)
        fetch = ShareFetch(params, limits, partitions, responses)
        fetch.start()
        session.add_fetch(fetch)
        return fetch

    # The node.

    def on_metadata(self, delta: MetadataDelta) -> None:
        if self.context.image().features.level(SHARE_VERSION) < 1:
            self._close_all()
            for session in list(self.sessions):
                self.close_session(session)
        elif delta.topics_delta is not None:
            touched = {*delta.topics_delta.changed, *delta.topics_delta.deleted_topic_ids}
            for group in list(self._groups.values()):
                for partition_id in [each for each in group.partitions if each[0] in touched]:
                    group.find(partition_id)

    def shutdown(self) -> None:
        """Closes all share partitions, which ends their waiting fetches.

        Record locks need not be released. They exist only in memory, and disappear when this broker stops leading the
        partition.
        """
        self._is_shut_down = True
        self._close_all()
        if "dead_letters" in vars(self):
            self.dead_letters.close()

    def _close_all(self) -> None:
        for partition in self.partitions():
            partition.close(ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER))
