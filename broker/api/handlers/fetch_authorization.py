"""Removes unauthorized partitions from a fetch. Counterpart: the checks in KafkaApis.handleFetchRequest."""

from __future__ import annotations

from collections.abc import Collection
from operator import attrgetter
from typing import Final

from broker.api.handlers.context import RequestContext
from broker.replication.leader.fetch_reader import FetchParams, error_partition_data
from broker.replication.leader.fetch_sessions import FetchContext
from broker.replication.leader.session_state import FetchPartition, FetchSession, PartitionResponses
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode

_WAY_OF_READING: Final = attrgetter(
    "replica_id", "replica_epoch", "is_read_committed", "has_client_metadata", "rack", "listener_name"
)


def identify_reader(session: FetchSession, params: FetchParams, context: RequestContext) -> None:
    """Makes a fetch session check all its partitions again if the sender, the ACLs or the fetch parameters have
    changed.

    A fetch normally skips the session's idle partitions, which have no new records. It neither reads nor authorizes
    them. Without this function, a consumer would get no error for an idle partition after an ACL change has revoked the
    consumer's access.
    """
    authorizer = context.node.authorizer
    connection = context.connection
    grants = None if authorizer is None else (authorizer.generation, connection.principal, connection.client_host)
    reader = _WAY_OF_READING(params), grants
    if reader != session.reader:
        session.reader = reader
        session.wake_all()


def authorize_session(session: FetchContext, context: RequestContext, *, is_follower: bool) -> FetchContext:
    """Restricts a fetch to the partitions that the sender is authorized to read. A sender that claims to be a replica
    needs ClusterAction.
    """
    if is_follower:
        if context.authorize(Operation.CLUSTER_ACTION, ResourceType.CLUSTER):
            return session
        return _AuthorizedFetchContext(session, session.partitions)
    named = [each for each in session.partitions if each.topic is not None]
    refused = context.refused(Operation.READ, ResourceType.TOPIC, named, lambda each: each.topic or "")
    return _AuthorizedFetchContext(session, [each for each in named if each.topic in refused]) if refused else session


class _AuthorizedFetchContext(FetchContext):
    """A fetch context that reads only the authorized partitions. The unauthorized partitions get an error, but stay in
    the fetch session.
    """

    __slots__ = ("_refused", "_whole")

    def __init__(self, session: FetchContext, refused: Collection[FetchPartition]) -> None:
        self.error = session.error
        self.session = session.session
        self._whole = session
        self._refused = {each.key: each for each in refused}

    @property
    def partitions(self) -> list[FetchPartition]:
        return [each for each in self._whole.partitions if each.key not in self._refused]

    def begin_read(self) -> list[FetchPartition]:
        return [each for each in self._whole.begin_read() if each.key not in self._refused]

    def finish(self, responses: PartitionResponses) -> tuple[ErrorCode, int, PartitionResponses]:
        refusals = [
            (each, error_partition_data(each, ErrorCode.TOPIC_AUTHORIZATION_FAILED)) for each in self._refused.values()
        ]
        return self._whole.finish([*responses, *refusals])
