"""Consumers for a `VirtualCluster` of one node. They keep their membership alive, and commit only when told to."""

import asyncio

from protocol.errors import ErrorCode
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from protocol.versioned import encode_versioned

HEARTBEAT_S = 3
SESSION_S = 45


class AssigningConsumer:
    """Uses assign(), so it commits without being a member."""

    def __init__(self, cluster, group, topics, instance_id=None):
        """`topics` has the number of partitions of each topic."""
        self.cluster, self.group, self.topics, self.instance_id = cluster, group, topics, instance_id
        self.member_id, self.epoch = "", -1
        self._task = asyncio.create_task(self._run())

    async def _run(self):
        pass

    async def commit(self, offsets):
        cls = OffsetCommitRequest
        topics = [
            cls.OffsetCommitRequestTopic(
                name=topic, partitions=[cls.OffsetCommitRequestPartition(partition_index=number, committed_offset=at)]
            )
            for (topic, number), at in offsets.items()
        ]
        request = cls(
            group_id=self.group, member_id=self.member_id, generation_id_or_member_epoch=self.epoch, topics=topics
        )
        response = await self.cluster.ask(request, 9, OffsetCommitResponse)
        assert not any(each.error_code for topic in response.topics for each in topic.partitions), response

    def crash(self):
        if not self._task.cancel():
            self._task.result()

    async def close(self):
        self.crash()


class ClassicConsumer(AssigningConsumer):
    rejoins = False
    """Set it to join again with the same subscription, as a cooperative member does after revoking partitions."""

    async def _run(self):
        self._connection = await self.cluster.connect(self.cluster.machines[0])
        try:
            while True:
                if await self._join():
                    await self._send_heartbeats()
        finally:
            self._connection.close()

    async def _send_heartbeats(self):
        request = HeartbeatRequest(group_id=self.group, generation_id=self.epoch, member_id=self.member_id)
        while not self.rejoins and not (await self._connection.ask(request, 4, HeartbeatResponse)).error_code:
            await asyncio.sleep(HEARTBEAT_S)
        self.rejoins = False

    async def _join(self):
        subscription = encode_versioned(ConsumerProtocolSubscription(topics=list(self.topics)), 0)
        request = JoinGroupRequest(
            group_id=self.group,
            session_timeout_ms=SESSION_S * 1000,
            rebalance_timeout_ms=300_000,
            member_id=self.member_id,
            group_instance_id=self.instance_id,
            protocol_type="consumer",
            protocols=[JoinGroupRequest.JoinGroupRequestProtocol(name="roundrobin", metadata=subscription)],
        )
        joined = await self._connection.ask(request, 7, JoinGroupResponse)
        assert joined.error_code in (ErrorCode.NONE, ErrorCode.MEMBER_ID_REQUIRED), joined
        self.member_id, self.epoch = joined.member_id, joined.generation_id
        if joined.error_code:
            return False
        assignments = [
            SyncGroupRequest.SyncGroupRequestAssignment(
                member_id=each.member_id, assignment=self._assign(place, len(joined.members))
            )
            for place, each in enumerate(joined.members)
        ]
        sync = SyncGroupRequest(
            group_id=self.group, generation_id=self.epoch, member_id=self.member_id, assignments=assignments
        )
        return not (await self._connection.ask(sync, 4, SyncGroupResponse)).error_code

    def _assign(self, place, members):
        partitions = [
            ConsumerProtocolAssignment.TopicPartition(topic=topic, partitions=list(range(count)[place::members]))
            for topic, count in self.topics.items()
        ]
        return encode_versioned(ConsumerProtocolAssignment(assigned_partitions=partitions), 0)

    async def close(self):
        self.crash()
        if self.instance_id is None:
            members = [LeaveGroupRequest.MemberIdentity(member_id=self.member_id)]
            await self.cluster.ask(LeaveGroupRequest(group_id=self.group, members=members), 4, LeaveGroupResponse)


class ModernConsumer(AssigningConsumer):
    """Uses the consumer protocol (KIP-848)."""

    async def _run(self):
        self.member_id, self.epoch, owned = f"member-{self.cluster.loop.now}", 0, []
        while True:
            response = await self._send(self.epoch, topic_partitions=owned, subscribed_topic_names=list(self.topics))
            self.epoch = response.member_epoch
            if response.assignment is not None:
                owned = [
                    ConsumerGroupHeartbeatRequest.TopicPartitions(topic_id=each.topic_id, partitions=each.partitions)
                    for each in response.assignment.topic_partitions
                ]
            await asyncio.sleep(HEARTBEAT_S)

    async def _send(self, epoch, **fields):
        request = ConsumerGroupHeartbeatRequest(
            group_id=self.group,
            member_id=self.member_id,
            member_epoch=epoch,
            instance_id=self.instance_id,
            rebalance_timeout_ms=300_000,
            **fields,
        )
        response = await self.cluster.ask(request, 1, ConsumerGroupHeartbeatResponse)
        assert not response.error_code, response
        return response

    async def close(self):
        self.crash()
        await self._send(-1 if self.instance_id is None else -2)
