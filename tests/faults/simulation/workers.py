"""Members of a share group (KIP-932). They accept most records, give some back, and reject a few.

Now and then a worker renews its locks, sleeps longer than they last, loses its connection, or leaves the group. It also
asks for the leader again without cause, and some workers give a request up early. So one worker can be with a new
leader while another is still with the old one. When a worker is asked to stop, it works until the group has no lag.
"""

from __future__ import annotations

import asyncio
import random
from typing import Any, Final

from broker.coordinator.groups.modern.members import JOINING_EPOCH, LEAVING_EPOCH
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID
from protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsRequest as DescribeOffsets
from protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest as AlterConfigs
from protocol.messages.share_acknowledge import ShareAcknowledgeRequest, ShareAcknowledgeResponse
from protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from protocol.records.batch import iter_batches
from tests.faults.simulation.clients import BROKER_PORT, TOPIC, alter_configs_request
from tests.faults.simulation.group_client import GroupClient
from tests.faults.simulation.queue_history import QueueHistory, Verdict
from tests.faults.simulation.register import Register

QUEUE: Final = "queue"
DEAD_LETTERS: Final = "dlq.events"
LOCK_S: Final = 1.5
DELIVERIES_MAX: Final = 3
QUEUE_PROPERTIES: Final = {
    "group.share.min.record.lock.duration.ms": "1000",
    "group.share.record.lock.duration.ms": str(int(LOCK_S * 1000)),
    "group.share.delivery.count.limit": str(DELIVERIES_MAX),
    "group.share.min.session.timeout.ms": "1000",
    "group.share.session.timeout.ms": "4000",
    "group.share.min.heartbeat.interval.ms": "500",
    "group.share.heartbeat.interval.ms": "1000",
    # So that a run of some seconds has snapshots, and deletes segments of the state.
    "share.coordinator.snapshot.update.records.per.snapshot": "8",
    "share.coordinator.state.topic.prune.interval.ms": "3000",
    "share.coordinator.cold.partition.snapshot.interval.ms": "3000",
    "log.roll.ms": "4000",
    "log.initial.task.delay.ms": "2000",
    "log.retention.check.interval.ms": "4000",
    "log.retention.ms": "-1",
}
GROUP_RESOURCE: Final = 32
RENEWS, SLEEPS, DISCONNECTS, LEAVES, REFRESHES = 0.05, 0.03, 0.02, 0.03, 0.2
"""The chances, at each delivery, heartbeat or fetch."""
_VERDICTS: Final = (Verdict.ACCEPT, Verdict.RELEASE, Verdict.REJECT)
_WEIGHTS: Final = (85, 12, 3)

Verdicts = list[tuple[int, Verdict]]


def settings_request(rng: random.Random, more: dict[str, str]) -> AlterConfigs:
    settings = {
        "share.auto.offset.reset": "earliest",
        "share.partition.max.record.locks": rng.choice(("200", "2000")),
        "errors.deadletterqueue.topic.name": DEAD_LETTERS,
        **more,
    }
    return alter_configs_request(GROUP_RESOURCE, QUEUE, settings)


class Worker(GroupClient):
    def __init__(
        self, *arguments: Any, history: QueueHistory, register: Register, partitions: int, **options: Any
    ) -> None:
        super().__init__(*arguments, **options)
        self.request_timeout_s = self.rng.choice((2.0, self.request_timeout_s))
        self._history = history
        self._register = register
        self._partitions = partitions
        self._topic_id = ZERO_UUID
        self._assigned: list[int] = []
        self._session_epochs: dict[str, int] = {}
        """By host."""

    async def run(self) -> None:
        beating = asyncio.create_task(self._stay_member())
        while not (self.is_stopping and await self._has_no_lag()):
            for partition in self._assigned:
                await self._work(partition)
            await self.pause(0.1 if self._assigned else 0.5)
        beating.cancel()

    # ---- the group

    async def _stay_member(self) -> None:
        epoch, has_heard = JOINING_EPOCH, False
        while True:
            if epoch > JOINING_EPOCH and self.rng.random() < LEAVES:
                epoch = LEAVING_EPOCH
            request = ShareGroupHeartbeatRequest(group_id=self.group, member_id=self.name, member_epoch=epoch)
            if epoch == JOINING_EPOCH or not has_heard:
                request.subscribed_topic_names = [TOPIC]
            answer = await self.coordinator.ask(request, ShareGroupHeartbeatResponse, 1)
            has_heard = answer is not None and self.coordinator.is_good(answer.error_code)
            is_out = answer is not None and answer.error_code in (
                ErrorCode.UNKNOWN_MEMBER_ID,
                ErrorCode.FENCED_MEMBER_EPOCH,
            )
            if is_out or epoch == LEAVING_EPOCH:
                epoch, self._assigned = JOINING_EPOCH, []
            elif answer is not None and has_heard:
                epoch = answer.member_epoch
                self._take(answer.assignment)
            await asyncio.sleep((answer is not None and answer.heartbeat_interval_ms / 1000) or 0.3)

    def _take(self, assignment: ShareGroupHeartbeatResponse.Assignment | None) -> None:
        if assignment is not None:
            self._assigned = [partition for topic in assignment.topic_partitions for partition in topic.partitions]
            self._topic_id = next((topic.topic_id for topic in assignment.topic_partitions), self._topic_id)

    async def _has_no_lag(self) -> bool:
        asked = DescribeOffsets.DescribeShareGroupOffsetsRequestGroup(group_id=self.group, topics=None)
        answer = await self.coordinator.ask(DescribeOffsets(groups=[asked]), DescribeShareGroupOffsetsResponse, 1)
        if answer is None or not self.coordinator.is_good(answer.groups[0].error_code):
            return False
        return [each.lag for topic in answer.groups[0].topics for each in topic.partitions] == [0] * self._partitions

    # ---- the records

    async def _work(self, partition: int) -> None:
        if self.rng.random() < REFRESHES:
            self.forget(partition)
        leader = await self._leader(partition)
        offsets = [] if leader is None else await self._acquire(leader[0], partition)
        if leader is None or not offsets:
            return
        host, chance = leader[0], self.rng.random()
        if chance < RENEWS:
            await self.pause(LOCK_S)
            await self._acknowledge(host, partition, [(offset, Verdict.RENEW) for offset in offsets])
        if chance < RENEWS + SLEEPS:
            await self.pause(1.5 * LOCK_S)
        elif chance < RENEWS + SLEEPS + DISCONNECTS:
            self._peers.pop((host, BROKER_PORT)).close()
            return
        await self.pause(0.1)
        verdicts = self.rng.choices(_VERDICTS, _WEIGHTS, k=len(offsets))
        stretch = self.rng.choice((1, 10, 100))
        await self._acknowledge(host, partition, [(at, verdicts[n - n % stretch]) for n, at in enumerate(offsets)])

    def _in_session(self, host: str) -> dict[str, Any]:
        epoch = self._session_epochs.get(host, 0)
        self._session_epochs[host] = epoch + 1
        return {"group_id": self.group, "member_id": self.name, "share_session_epoch": epoch}

    def _has_failed(
        self, host: str, partition: int, answer: ShareFetchResponse | ShareAcknowledgeResponse | None
    ) -> bool:
        if answer is None or answer.error_code:
            self._session_epochs.pop(host, None)
        elif not any(each.error_code for topic in answer.responses for each in topic.partitions):
            return False
        self.forget(partition)
        return True

    async def _acquire(self, host: str, partition: int) -> list[int]:
        wanted = [ShareFetchRequest.FetchPartition(partition_index=partition)]
        others = [each for each in range(self._partitions) if each != partition]
        request = ShareFetchRequest(
            **self._in_session(host),
            max_wait_ms=300,
            min_bytes=1,
            max_records=self.rng.choice((5, 50, 500)),
            batch_size=self.rng.choice((5, 500)),
            share_acquire_mode=self.rng.randrange(2),
            topics=[ShareFetchRequest.FetchTopic(topic_id=self._topic_id, partitions=wanted)],
        )
        if request.share_session_epoch:
            request.forgotten_topics_data = [
                ShareFetchRequest.ForgottenTopic(topic_id=self._topic_id, partitions=others)
            ]
        answer = await self.ask(host, request, ShareFetchResponse)
        if self._has_failed(host, partition, answer) or answer is None or not answer.responses:
            return []
        (data,) = answer.responses[0].partitions
        assert isinstance(data.records, bytes | bytearray | memoryview)
        if len(self.intact(data.records)) < len(data.records):
            return []
        values = {each.offset: each.value for batch in iter_batches(bytes(data.records)) for each in batch.records()}
        offsets = [at for each in data.acquired_records for at in range(each.first_offset, each.last_offset + 1)]
        for offset in offsets:
            self._register.seen(partition, offset, bytes(values.get(offset) or b""), self.name)
        return offsets

    async def _acknowledge(self, host: str, partition: int, verdicts: Verdicts) -> None:
        if host not in self._session_epochs:
            return
        batches: list[ShareAcknowledgeRequest.AcknowledgementBatch] = []
        for offset, verdict in verdicts:
            if not batches or batches[-1].last_offset != offset - 1:
                batches.append(ShareAcknowledgeRequest.AcknowledgementBatch(first_offset=offset))
            batches[-1].last_offset = offset
            batches[-1].acknowledge_types.append(verdict)
        listed = [
            ShareAcknowledgeRequest.AcknowledgePartition(partition_index=partition, acknowledgement_batches=batches)
        ]
        request = ShareAcknowledgeRequest(
            **self._in_session(host),
            is_renew_ack=verdicts[0][1] is Verdict.RENEW,
            topics=[ShareAcknowledgeRequest.AcknowledgeTopic(topic_id=self._topic_id, partitions=listed)],
        )
        sent_s = self.loop.now
        self._history.sent(self.name, partition, verdicts)
        if not self._has_failed(host, partition, await self.ask(host, request, ShareAcknowledgeResponse)):
            self._history.confirmed(self.name, partition, verdicts, sent_s)
