"""Lets the quorum leader add and remove voters automatically. This works even while ZooKeeper is down.

`raft/voter_selection.py` decides which nodes should be voters.
"""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from protocol.errors import ApiError, ErrorCode
from protocol.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse
from protocol.schema import Message
from raft import rpc
from raft.voter_selection import SILENT_AFTER_MS, VoterChange, next_change
from raft.voters import Address, Endpoints, ReplicaKey, VoterNode

if TYPE_CHECKING:
    from broker.node.quorum_member import QuorumMember

logger = logging.getLogger(__name__)

LOOK_S: Final = 0.5
_DESCRIBE: Final = DescribeQuorumRequest(
    topics=[
        DescribeQuorumRequest.TopicData(
            topic_name=rpc.TOPIC, partitions=[DescribeQuorumRequest.PartitionData(partition_index=rpc.PARTITION)]
        )
    ]
)


async def maintain_voters(quorum: QuorumMember) -> None:
    epoch, since_ms = -1, 0.0
    while True:
        await asyncio.sleep(LOOK_S)
        if quorum.raft.leader_and_epoch.epoch != epoch or not quorum.raft.is_leader:
            epoch, since_ms = quorum.raft.leader_and_epoch.epoch, time.time() * 1000
        with suppress(ApiError):  # The node stops.
            while quorum.raft.is_leader and (change := await _next(quorum, since_ms)) and await _make(quorum, change):
                logger.info("%s %s", change.key, "becomes a voter" if change.is_added else "is no longer a voter")


async def _next(quorum: QuorumMember, leads_since_ms: float) -> VoterChange | None:
    response = await _ask(quorum, _DESCRIBE)
    assert isinstance(response, DescribeQuorumResponse)
    state, now_ms = response.topics[0].partitions[0], time.time() * 1000
    voters = {_key(each): now_ms - max(each.last_fetch_timestamp, leads_since_ms) for each in state.current_voters}
    controllers = quorum.cache.image.cluster.controllers
    ready = [
        _key(each)
        for each in state.observers
        if each.replica_id in controllers and now_ms - each.last_caught_up_timestamp < SILENT_AFTER_MS
    ]
    return next_change(voters, ready)


def _key(state: DescribeQuorumResponse.ReplicaState) -> ReplicaKey:
    return ReplicaKey.of(state.replica_id, state.replica_directory_id)


async def _make(quorum: QuorumMember, change: VoterChange) -> bool:
    """Adds or removes a voter, and returns whether the change was committed."""
    config = quorum.raft.config
    request: Message = rpc.remove_voter_request(config.cluster_id, change.key)
    if change.is_added:
        listeners = quorum.cache.image.cluster.controllers[change.key.id].listeners
        endpoints = Endpoints({name: Address(each.host, each.port) for name, each in listeners.items()})
        request = rpc.add_voter_request(config.cluster_id, VoterNode(change.key, endpoints), config.request_timeout_ms)
        request.ack_when_committed = True
    return getattr(await _ask(quorum, request), "error_code", None) == ErrorCode.NONE


async def _ask(quorum: QuorumMember, request: Message) -> Message:
    assert request.SPEC.key is not None
    return await quorum.raft.handle_request(request.SPEC.key, request.SPEC.versions.highest, request)
