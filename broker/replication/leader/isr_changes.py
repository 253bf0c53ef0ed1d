"""Asks the controller to shrink or expand the ISRs of the partitions that this broker leads (AlterPartition), and
handles the responses.

Each requested change is a *proposal*. One request is in flight at a time, and the oldest proposals are sent first. A
partition has at most one proposal (KIP-497), which bounds the queue. If a proposal is not accepted, there are three
cases:

- No response arrives. The controller may have committed the proposal, so it stays pending and is resent.
- The controller has newer metadata than this broker. The proposal stays pending until that metadata arrives.
- The controller rejects it, for example because a replica may not join the ISR. The proposal is withdrawn.

Counterpart: DefaultAlterPartitionManager, Partition.handleAlterPartitionUpdate.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from itertools import islice
from typing import Final, NamedTuple

from broker.cluster.channel import ControllerChannel
from broker.environment.retry import RetryBackoff
from broker.environment.time_slicing import group_by
from broker.replication.replica import Replica
from protocol.errors import ApiError, ErrorCode, error_code
from protocol.ids import Uuid
from protocol.messages.alter_partition import AlterPartitionRequest, AlterPartitionResponse

logger = logging.getLogger(__name__)

RETRY_S: Final = 0.05
RETRY_MAX_S: Final = 1.0
UNKNOWN_EPOCH: Final = -1
SENT_AT_ONCE: Final = 50
"""The maximum number of ISR proposals in one AlterPartition request. The limit exists because the response is applied
in a single event loop iteration.
"""

TAKEN_BACK: Final = frozenset({ErrorCode.OPERATION_NOT_ATTEMPTED, ErrorCode.INELIGIBLE_REPLICA})
OVERTAKEN: Final = frozenset(
    {
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.INVALID_UPDATE_VERSION,
        ErrorCode.INVALID_REQUEST,
        ErrorCode.NEW_LEADER_ELECTED,
    }
)
"""The AlterPartition errors that show that the controller has newer metadata than this broker. The ISR proposal stays
pending until that metadata arrives.
"""


class _Proposal(NamedTuple):
    replica: Replica
    isr: tuple[int, ...]
    leader_epoch: int
    partition_epoch: int

    @property
    def stands(self) -> bool:
        state = self.replica.state
        return (
            not self.replica.is_stopped
            and state.is_leader
            and state.proposed_isr == self.isr
            and state.partition_epoch == self.partition_epoch
        )


class IsrChanges:
    def __init__(self, broker_id: int, broker_epoch: Callable[[], int], controller: ControllerChannel) -> None:
        self._broker_id = broker_id
        self._broker_epoch = broker_epoch
        self._controller = controller
        self._pending: dict[tuple[Uuid, int], _Proposal] = {}
        self._task: asyncio.Task[None] | None = None
        self._retry = RetryBackoff(logger, "a change of in-sync replicas", first_s=RETRY_S, longest_s=RETRY_MAX_S)

    def propose(self, replica: Replica, isr: tuple[int, ...]) -> None:
        """Proposes a new ISR to the controller. The partition must not have a pending proposal already."""
        state = replica.state
        state.propose_isr(isr)
        proposal = _Proposal(replica, isr, state.leader_epoch, state.partition_epoch)
        self._pending[replica.topic_id, replica.topic_partition.partition] = proposal
        if self._task is None:
            self._task = asyncio.get_running_loop().create_task(self._send_all())

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()

    async def _send_all(self) -> None:
        try:
            while self._pending:
                await asyncio.sleep(0)  # includes the other proposals of this loop iteration
                self._pending = {key: each for key, each in self._pending.items() if each.stands}
                if not self._pending:
                    return
                sent = dict(islice(self._pending.items(), SENT_AT_ONCE))
                refusal = await self._send(dict(sent))
                if refusal is None:
                    self._retry.succeeded()
                    continue
                for key in sent:
                    if key in self._pending:  # Others come first now.
                        self._pending[key] = self._pending.pop(key)
                await asyncio.sleep(self._retry.failed(refusal))
        finally:
            self._task = None

    async def _send(self, batch: dict[tuple[Uuid, int], _Proposal]) -> str | None:
        """Sends the ISR proposals to the controller. If any of them must be sent again, returns the reason as text.
        Otherwise returns None.
        """
        try:
            response = await self._controller.send(self._request(batch))
        except ApiError as error:
            return str(error)
        assert isinstance(response, AlterPartitionResponse)
        refusal = None
        for topic in response.topics:
            for partition_response in topic.partitions:
                key = (topic.topic_id, partition_response.partition_index)
                proposal = batch.pop(key, None)
                if proposal is None or self._pending.get(key) is not proposal:
                    continue
                if self._handle_response(proposal, partition_response):
                    del self._pending[key]
                else:
                    refusal = error_code(partition_response.error_code).name
        return "no response for some partitions" if any(key in self._pending for key in batch) else refusal

    def _handle_response(self, proposal: _Proposal, partition_response: AlterPartitionResponse.PartitionData) -> bool:
        """Applies the controller's response to one proposal. Returns False if the proposal must be resent."""
        replica, code = proposal.replica, partition_response.error_code
        if not proposal.stands or code in OVERTAKEN:
            return True
        if code == ErrorCode.NONE:
            if replica.isr_committed(tuple(partition_response.isr), partition_response.partition_epoch):
                logger.info(
                    "%s: the ISR is now %s", replica.topic_partition, ", ".join(map(str, partition_response.isr))
                )
            replica.advance_high_watermark()
            return True
        if code not in TAKEN_BACK:
            return False
        name = error_code(code).name
        logger.info("%s: the in-sync replicas %s were refused: %s", replica.topic_partition, proposal.isr, name)
        replica.isr_proposal_failed()
        replica.advance_high_watermark()
        return True

    def _request(self, batch: dict[tuple[Uuid, int], _Proposal]) -> AlterPartitionRequest:
        cls = AlterPartitionRequest
        return cls(
            broker_id=self._broker_id,
            broker_epoch=self._broker_epoch(),
            topics=[
                cls.TopicData(
                    topic_id=topic_id,
                    partitions=[
                        cls.PartitionData(
                            partition_index=proposal.replica.topic_partition.partition,
                            leader_epoch=proposal.leader_epoch,
                            new_isr_with_epochs=[
                                cls.BrokerState(broker_id=each, broker_epoch=self._epoch_of(proposal, each))
                                for each in proposal.isr
                            ],
                            partition_epoch=proposal.partition_epoch,
                        )
                        for proposal in proposals
                    ],
                )
                for topic_id, proposals in group_by(batch.values(), lambda each: each.replica.topic_id).items()
            ],
        )

    def _epoch_of(self, proposal: _Proposal, broker_id: int) -> int:
        if broker_id == self._broker_id:
            return self._broker_epoch()
        follower = proposal.replica.state.followers.get(broker_id)
        return UNKNOWN_EPOCH if follower is None or follower.broker_epoch is None else follower.broker_epoch
