"""Removes unauthorized partitions from a fetch. Counterpart: the checks in KafkaApis.handleFetchRequest."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from broker.api.handlers.context import RequestContext
from broker.replication.leader.fetch_reader import error_partition_data
from broker.replication.leader.fetch_sessions import FetchContext, FetchPartition, PartitionResponses
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode

if TYPE_CHECKING:
    from broker.replication.leader.delayed import DelayedFetch


def authorize_session(session: FetchContext, context: RequestContext, *, is_follower: bool) -> FetchContext:
    """Restricts the session to readable partitions. A sender that claims to be a replica needs ClusterAction."""
    if is_follower:
        if context.authorize(Operation.CLUSTER_ACTION, ResourceType.CLUSTER):
            return session
        session.wake_all()
        return _AuthorizedFetchContext(session, session.partitions)
    named = [each for each in session.partitions if each.topic is not None]
    refused = context.refused(Operation.READ, ResourceType.TOPIC, named, lambda each: each.topic or "")
    return _AuthorizedFetchContext(session, [each for each in named if each.topic in refused]) if refused else session


class _AuthorizedFetchContext(FetchContext):
    """The authorized partitions. The others get an error and stay in the session."""

    __slots__ = ("_refused", "_session")

    def __init__(self, session: FetchContext, refused: Collection[FetchPartition]) -> None:
        self.error = session.error
        self._session = session
        self._refused = {each.key: each for each in refused}

    @property
    def partitions(self) -> list[FetchPartition]:
        return [each for each in self._session.partitions if each.key not in self._refused]

    @property
    def has_resting(self) -> bool:
        return self._session.has_resting

    def wake_all(self) -> None:
        self._session.wake_all()

    def wait(self, fetch: DelayedFetch) -> None:
        self._session.wait(fetch)

    def finish(self, responses: PartitionResponses) -> tuple[ErrorCode, int, PartitionResponses]:
        refusals = [
            (each, error_partition_data(each, ErrorCode.TOPIC_AUTHORIZATION_FAILED)) for each in self._refused.values()
        ]
        return self._session.finish([*responses, *refusals])
