"""The follower's side of a fetch session (KIP-227): tracks the partitions that the leader knows, and changes to them.

The first request is full and asks for a session; later ones list only changed and forgotten partitions. After a lost or
inconsistent response the two sides may differ, so the next request is full again, and names the old session for the
leader to close. Pure. Counterpart: FetchSessionHandler.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from broker.environment.time_slicing import group_by
from broker.replication.leader.fetch_sessions import INITIAL_EPOCH, NO_SESSION, next_epoch
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.fetch import FetchRequest, FetchResponse

FetchKey = tuple[Uuid, int]
"""Topic id and partition."""

_FORGOTTEN_BY_LEADER: Final = frozenset({ErrorCode.FETCH_SESSION_ID_NOT_FOUND})


class PartitionRequest(NamedTuple):
    """The fetch parameters last sent for a partition."""

    offset: int
    leader_epoch: int
    last_fetched_epoch: int
    log_start_offset: int
    max_bytes: int


class FollowerSession:
    def __init__(self) -> None:
        self._id = NO_SESSION
        self._epoch = INITIAL_EPOCH
        self.is_refused = False
        """Whether the leader's session cache was full at the last request."""
        self.asked: dict[FetchKey, PartitionRequest] = {}
        """Everything that the leader fetches for this session, as of the last request."""

    @property
    def is_full(self) -> bool:
        """Whether the next request has to name everything."""
        return self._epoch == INITIAL_EPOCH

    def begin(self, changed: Mapping[FetchKey, PartitionRequest], forgotten: Iterable[FetchKey] = ()) -> FetchRequest:
        """Returns the next request, as far as it concerns the session. For a full request `changed` must hold
        everything."""
        if self.is_full:
            self.asked = {}
        gone = [key for key in forgotten if self.asked.pop(key, None) is not None]
        self.asked.update(changed)
        return FetchRequest(
            session_id=self._id,
            session_epoch=self._epoch,
            topics=[
                FetchRequest.FetchTopic(topic_id=topic_id, partitions=[_partition(*each) for each in partitions])
                for topic_id, partitions in group_by(changed.items(), lambda each: each[0][0]).items()
            ],
            forgotten_topics_data=[
                FetchRequest.ForgottenTopic(topic_id=topic_id, partitions=[partition for _, partition in keys])
                for topic_id, keys in group_by(gone, lambda key: key[0]).items()
            ],
        )

    def finish(self, response: FetchResponse) -> ErrorCode:
        """Takes the response. Returns its error, after which the next request is a full one."""
        code = ErrorCode(response.error_code)
        if code == ErrorCode.NONE and not self._fits(response):
            code = ErrorCode.INVALID_FETCH_SESSION_EPOCH
        if code != ErrorCode.NONE:
            self.failed()
            if code in _FORGOTTEN_BY_LEADER:
                self._id = NO_SESSION
            return code
        self._id = response.session_id
        # No session means that the leader's cache was full. Every further request asks again.
        self.is_refused = response.session_id == NO_SESSION
        self._epoch = INITIAL_EPOCH if self.is_refused else next_epoch(self._epoch)
        return code

    def _fits(self, response: FetchResponse) -> bool:
        named = [
            (topic.topic_id, partition.partition_index)
            for topic in response.responses
            for partition in topic.partitions
        ]
        if self.is_full:
            return len(named) == len(self.asked) and all(key in self.asked for key in named)
        return response.session_id in (NO_SESSION, self._id) and all(key in self.asked for key in named)

    def failed(self) -> None:
        """Records that there was no response: the next request is a full one."""
        self._epoch = INITIAL_EPOCH


def _partition(key: FetchKey, asked: PartitionRequest) -> FetchRequest.FetchPartition:
    return FetchRequest.FetchPartition(
        partition=key[1],
        current_leader_epoch=asked.leader_epoch,
        fetch_offset=asked.offset,
        last_fetched_epoch=asked.last_fetched_epoch,
        log_start_offset=asked.log_start_offset,
        partition_max_bytes=asked.max_bytes,
    )
