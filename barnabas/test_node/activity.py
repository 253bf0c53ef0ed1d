"""Records what consumers do during a test: where they fetch, and when the membership of their groups changes.

A normal node keeps neither, so a test node watches the requests of its clients. All times come from the machine's
monotonic clock, which makes the times of different nodes comparable.
"""

from __future__ import annotations

import time
from bisect import bisect_left
from collections.abc import Callable
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Final

from msgspec.structs import replace

from barnabas.test_node.interception import ClientRequest, on_response
from barnabas.testing.messages import Fetched
from broker.api.handlers.context import NodeServices
from broker.network.server.connection import Connection
from broker.network.server.outcome import Outcome, Parts
from protocol import apis
from protocol.messages.fetch import FetchRequest

READERS_MAX: Final = 100_000
"""How many pairs of a connection and a partition are remembered. The oldest are forgotten first."""
FETCHES_MAX: Final = 1000
"""How many fetches of each such pair are remembered: the first and the latest ones."""
_MEMBER_APIS: Final = frozenset({apis.HEARTBEAT, apis.SYNC_GROUP, apis.OFFSET_COMMIT})
"""The requests from whose responses a classic member learns of its expiry."""
_ASSIGNING_APIS: Final = frozenset(
    {apis.SYNC_GROUP, apis.CONSUMER_GROUP_HEARTBEAT, apis.SHARE_GROUP_HEARTBEAT, apis.STREAMS_GROUP_HEARTBEAT}
)


@dataclass
class _GroupHistory:
    joined_s: dict[str, float] = field(default_factory=dict)
    """When each client id first appeared among the members."""
    changed_s: float = 0.0
    version: object = None
    """The group's `membership_version` at `changed_s`."""
    is_expired: bool = False
    """Whether the test has expired the members, and none has joined since."""
    expired_clients: dict[Connection, str] = field(default_factory=dict)
    """The connections on which the expired members have sent a request since, with their client ids."""


class Activity:
    def __init__(self, services: NodeServices) -> None:
        self._services = services
        self._groups: dict[str, _GroupHistory] = {}
        self._fetches: dict[tuple[Connection, str, bool, str, int], list[tuple[float, int]]] = {}
        """Lists of (time, offset), by the connection and the first four fields of `Fetched`.

        Only the lowest offset since a given time is ever needed. So a fetch removes the earlier ones that have the same
        or a higher offset, which keeps each list sorted by both time and offset.
        """

    def clear(self) -> None:
        self._groups.clear()
        self._fetches.clear()

    def watch(self, request: ClientRequest, dispatch: Callable[[], Outcome]) -> Outcome:
        """Dispatches a request, and records what it shows about a consumer."""
        key = request.api_key
        if key == apis.FETCH:
            self.note_fetch(request)
        if (key not in _ASSIGNING_APIS and key != apis.SHARE_FETCH) or request.body is None:
            return dispatch()
        group_id = request.body.group_id

        def note(response: Parts) -> Parts:
            if key == apis.SHARE_FETCH:
                self._note_queues()
            else:
                self._note_group(group_id)
            return response

        return on_response(dispatch(), note)

    # Fetches.

    def note_fetch(self, request: ClientRequest, fails: Callable[[str, int], bool] | None = None) -> None:
        """Notes the offsets of a fetch, except in the partitions for which `fails` is true."""
        if request.body is None:
            return
        for topic in with_session_partitions(request.body, self._services).topics:
            name = topic.topic or self._services.metadata.topic_name(topic.topic_id) or ""
            for each in topic.partitions:
                replica = self._services.replicas.by_name.get((name, each.partition))
                if replica is None or (fails is not None and fails(name, each.partition)):
                    continue
                # Outside this range, the consumer has yet to reset its position.
                if replica.log.log_start_offset <= each.fetch_offset <= replica.log.log_end_offset:
                    self._add((request.connection, request.client_id, False, name, each.partition), each.fetch_offset)

    def _note_queues(self) -> None:
        """Records where the share groups are. A share fetch names no offset: the leader chooses the records."""
        sharing = self._services.sharing
        for session in sharing.manager.sessions if sharing.sessions_count else ():
            assert isinstance(session.connection, Connection)
            for view in sharing.views(session.group.group_id):
                self._add((session.connection, view.group_id, True, view.topic, view.partition), view.start_offset)

    def _add(self, key: tuple[Connection, str, bool, str, int], offset: int) -> None:
        fetches = self._fetches.setdefault(key, [])
        del fetches[bisect_left(fetches, offset, key=itemgetter(1)) :]
        fetches.append((time.monotonic(), offset))
        if len(fetches) > FETCHES_MAX:
            del fetches[FETCHES_MAX // 2]
        if len(self._fetches) > READERS_MAX:
            del self._fetches[next(iter(self._fetches))]

    def fetched_since(self, since_s: float) -> list[Fetched]:
        self._note_queues()
        return [
            Fetched(*key[1:], fetches[bisect_left(fetches, since_s, key=itemgetter(0))][1], key[0].is_open)
            for key, fetches in self._fetches.items()
            if fetches[-1][0] >= since_s
        ]

    # Groups.

    def past_members(self, group_id: str) -> dict[str, float]:
        return self._groups[group_id].joined_s if group_id in self._groups else {}

    def changed_s(self, group_id: str) -> float:
        """Returns when the members or assignments of a group on this node last changed."""
        history = self._note_group(group_id)
        assert history is not None
        return history.changed_s

    def note_expiry(self, group_id: str) -> None:
        if (history := self._note_group(group_id)) is not None:
            history.is_expired, history.expired_clients = True, {}

    def is_commit_of_expired_member(self, request: ClientRequest) -> bool:
        """Whether an expired member commits offsets before anyone has joined its group again.

        A client may drop its member id when a response tells it of the expiry, and then commit as a tool would, over
        any connection. The coordinator accepts such a commit in an empty group, where it would undo a redelivery. Once
        the member has closed its connections, its client id may belong to a real tool.
        """
        if request.api_key not in _MEMBER_APIS or not any(each.is_expired for each in self._groups.values()):
            return False
        history = request.body and self._groups.get(request.body.group_id)
        if not history or not history.is_expired:
            return False
        clients = history.expired_clients = {key: name for key, name in history.expired_clients.items() if key.is_open}
        if request.api_key != apis.OFFSET_COMMIT or request.body.member_id:
            clients[request.connection] = request.client_id
        return request.api_key == apis.OFFSET_COMMIT and request.client_id in clients.values()

    def _note_group(self, group_id: str) -> _GroupHistory | None:
        from barnabas.test_node.memberships import find_group, membership_version  # A new node has no groups yet.

        group, now_s = find_group(self._services.groups, group_id), time.monotonic()
        if group is None:
            return None
        history = self._groups.setdefault(group_id, _GroupHistory())
        if history.version != (version := membership_version(group)):
            history.version, history.changed_s = version, now_s
            history.is_expired &= not group.members
            for member in group.members.values():
                history.joined_s.setdefault(member.client_id, now_s)
        return history


def with_session_partitions(request: FetchRequest, services: NodeServices) -> FetchRequest:
    """Returns a fetch that lists all partitions that it reads. An incremental fetch lists only those that changed."""
    session = next((each for each in services.fetch_sessions if each.id == request.session_id), None)
    if session is None or request.session_epoch <= 0:
        return request
    listed = {(topic.topic or topic.topic_id, each.partition) for topic in request.topics for each in topic.partitions}
    listed |= {
        (topic.topic or topic.topic_id, each) for topic in request.forgotten_topics_data for each in topic.partitions
    }
    unchanged = [
        FetchRequest.FetchTopic(
            topic=each.topic or "",
            topic_id=each.topic_id,
            partitions=[FetchRequest.FetchPartition(partition=each.partition, fetch_offset=each.fetch_offset)],
        )
        for key, each in session.partitions.items()
        if key not in listed
    ]
    return replace(request, topics=[*request.topics, *unchanged])
