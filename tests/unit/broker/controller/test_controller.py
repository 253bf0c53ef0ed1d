"""The running controller (activation, speculation, responses, lost leadership, timers), and the channel to it."""

from __future__ import annotations

import asyncio
from typing import Any, cast

import pytest

from broker.cluster.channel import ClusterControllerChannel
from broker.controller import broker_sessions
from broker.controller.controller import Controller
from broker.controller.periodic_tasks import TaskIntervals
from broker.controller.requests import ControllerRequests
from broker.controller.view import ControllerSettings
from broker.environment import time_slicing
from broker.metadata.bootstrap import BootstrapMetadata, default_bootstrap
from broker.metadata.cache import MetadataCache
from broker.metadata.loader import MetadataLoader
from broker.metadata.unsupported import UnsupportedMetadataError
from broker.security.audit import AuditLog
from credentials.outgoing import OPEN
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.tags import Tag, set_tag
from protocol.features import METADATA_VERSION
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from protocol.messages.broker_registration import BrokerRegistrationRequest, BrokerRegistrationResponse
from protocol.messages.create_acls import CreateAclsRequest
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.list_partition_reassignments import ListPartitionReassignmentsRequest
from protocol.messages.update_features import UpdateFeaturesRequest, UpdateFeaturesResponse
from protocol.metadata.brokers import BrokerRegistrationChangeRecord
from protocol.metadata.configs import FeatureLevelRecord
from protocol.metadata.log import (
    AbortTransactionRecord,
    BeginTransactionRecord,
    EndTransactionRecord,
    NoOpRecord,
)
from protocol.metadata.topics import PartitionChangeRecord
from protocol.schema import Message
from tests.support.clock import HurriedClock, ManualClock
from tests.support.controller import (
    ALL_FEATURES,
    BOOTSTRAPPED,
    CLUSTER_ID,
    FakeQuorum,
    SeededRandom,
    broker_record,
    level_record,
    partition_record,
    rules,
    topic_records,
    uuid,
)
from tests.support.quotas import no_quotas
from tests.support.waiting import DEADLINE_S, until

NO_TIMERS = TaskIntervals(9.0, None, None, None)


class Node:
    """Controller, loader and cache of one node over a fake quorum."""

    def __init__(
        self,
        quorum: FakeQuorum | None = None,
        *,
        timing: TaskIntervals = NO_TIMERS,
        bootstrap: BootstrapMetadata | None = None,
        local_incarnation: int | None = None,
        clock: ManualClock | None = None,
    ) -> None:
        self.quorum = quorum or FakeQuorum()
        self.clock = clock or ManualClock()
        self.faults: list[Exception] = []
        self.loader = MetadataLoader(self.clock, lambda: self.quorum.high_watermark, self.faults.append)
        self.cache = MetadataCache(lambda: 1)
        self.controller = Controller(
            ControllerSettings(node_id=1, cluster_id=CLUSTER_ID),
            rules(),
            self.quorum,
            self.loader,
            bootstrap or default_bootstrap(),
            self.clock,
            SeededRandom(),
            timing,
            self.faults.append,
            local_incarnation=None if local_incarnation is None else uuid(local_incarnation),
        )
        self.loader.install(self.cache, self.controller)
        self.quorum.attach(self.loader)

    async def ask(self, request: Message, version: int = 99) -> Any:
        async with asyncio.timeout(DEADLINE_S):
            return await self.controller.handle(request, version)

    async def refused(self, request: Message, version: int = 99) -> ErrorCode:
        with pytest.raises(ApiError) as refusal:
            await self.ask(request, version)
        return refusal.value.code

    async def register(self, broker_id: int = 1, incarnation: int = 1) -> int:
        response = await self.ask(registration(broker_id, incarnation))
        assert isinstance(response, BrokerRegistrationResponse)
        epoch = response.broker_epoch
        beat = await self.ask(heartbeat(broker_id, epoch, self.loader.published_offset))
        assert not beat.is_fenced
        return epoch


def registration(broker_id: int = 1, incarnation: int = 1) -> BrokerRegistrationRequest:
    return BrokerRegistrationRequest(
        broker_id=broker_id,
        cluster_id=CLUSTER_ID,
        incarnation_id=uuid(incarnation),
        listeners=[BrokerRegistrationRequest.Listener(name="PLAINTEXT", host="h", port=9092)],
        features=[
            BrokerRegistrationRequest.Feature(
                name=name, min_supported_version=range_.min, max_supported_version=range_.max
            )
            for name, range_ in ALL_FEATURES.items()
        ],
        log_dirs=[uuid(100 + broker_id)],
        rack=None,
    )


def heartbeat(broker_id: int, epoch: int, offset: int, **values: Any) -> BrokerHeartbeatRequest:
    return BrokerHeartbeatRequest(broker_id=broker_id, broker_epoch=epoch, current_metadata_offset=offset, **values)


def creation(name: str) -> CreateTopicsRequest:
    return CreateTopicsRequest(
        topics=[CreateTopicsRequest.CreatableTopic(name=name, num_partitions=1, replication_factor=1)]
    )


def code_of(response: Any) -> int:
    assert isinstance(response, CreateTopicsResponse)
    return response.topics[0].error_code


async def test_an_empty_log_begins_with_the_bootstrap_in_a_transaction() -> None:
    node = Node()
    node.quorum.elect()
    await asyncio.sleep(0)
    assert [type(record) for record in node.quorum.records()] == [
        BeginTransactionRecord,
        FeatureLevelRecord,
        EndTransactionRecord,
    ]
    assert node.controller.is_active and node.controller.epoch == 1
    assert node.cache.image.features.metadata_version_level == 33
    assert node.cache.finalized_features().levels == {METADATA_VERSION: 33, "kraft.version": 1}


async def test_a_log_with_a_bootstrap_gets_nothing_but_the_end_of_a_transaction_left_open() -> None:
    quorum = FakeQuorum()
    node = Node(quorum)
    quorum.write(BOOTSTRAPPED)
    quorum.write((BeginTransactionRecord(), 0), *topic_records("t", 1, [partition_record([1])]))
    quorum.elect()
    await asyncio.sleep(0)
    assert [type(record) for record in quorum.records()][-1] is AbortTransactionRecord
    assert not node.cache.image.topics.by_name and node.loader.transaction_offset is None
    other = Node()
    other.quorum.write(BOOTSTRAPPED)
    other.quorum.elect()
    assert len(other.quorum.records()) == 1 and other.controller.is_active


async def test_a_topic_is_visible_once_its_creation_is_answered() -> None:
    node = Node()
    node.quorum.elect()
    await node.register()
    response = await node.ask(creation("t"))
    assert code_of(response) == 0
    assert node.cache.topic_id("t") == response.topics[0].topic_id


async def test_two_creations_in_flight_cannot_both_pass() -> None:
    node = Node()
    node.quorum.elect()
    await node.register()
    node.quorum.commits_at_once = False
    first, second = node.controller.handle(creation("t"), 7), node.controller.handle(creation("t"), 7)
    await asyncio.sleep(0)
    # Even a refusal waits, because it depends on records that are not committed.
    assert not first.done() and not second.done() and node.cache.topic_id("t") is None
    assert "t" in node.controller.image.topics.by_name
    node.quorum.commit()
    assert code_of(await first) == 0 and code_of(await second) == ErrorCode.TOPIC_ALREADY_EXISTS


async def test_losing_leadership_fails_waiting_requests_and_drops_speculative_state() -> None:
    node = Node()
    changes: list[bool] = []
    node.controller.add_leadership_listener(lambda: changes.append(node.controller.is_active))
    node.quorum.elect()
    await node.register()
    node.quorum.commits_at_once = False
    waiting = node.controller.handle(creation("t"), 7)
    node.quorum.depose()
    with pytest.raises(ApiError) as refusal:
        await waiting
    assert refusal.value.code == ErrorCode.NOT_CONTROLLER
    assert await node.refused(creation("t")) == ErrorCode.NOT_CONTROLLER
    node.quorum.elect()
    node.quorum.commits_at_once = True
    assert code_of(await node.ask(creation("t"))) == 0
    assert changes == [True, False, True]


def large(name: str, partitions: int = 10) -> CreateTopicsRequest:
    topic = CreateTopicsRequest.CreatableTopic(name=name, num_partitions=partitions, replication_factor=1)
    return CreateTopicsRequest(topics=[topic])


@pytest.fixture
async def hurried(monkeypatch: pytest.MonkeyPatch) -> Node:
    """A controller that yields at every possible point, with a broker."""
    node = Node(clock=HurriedClock())
    node.quorum.elect()
    await until(lambda: node.controller.is_active)
    await node.register()
    monkeypatch.setattr(time_slicing, "STEPS_BETWEEN_CLOCK_READS", 1)
    return node


async def test_a_long_decision_is_interrupted_and_yet_written_as_one(hurried: Node) -> None:
    first, second = (hurried.controller.handle(request, 7) for request in (large("t"), large("t")))
    before = len(hurried.quorum.log)
    for _ in range(5):
        await asyncio.sleep(0)
    assert len(hurried.quorum.log) == before and not hurried.controller.image.topics.by_name
    assert code_of(await first) == 0
    batch = hurried.quorum.log[before]
    assert len(batch.records) == 11 and len(hurried.cache.image.topics.by_name["t"].partitions) == 10
    assert code_of(await second) == ErrorCode.TOPIC_ALREADY_EXISTS, "who comes later sees it"


async def test_a_decision_that_an_election_interrupts_is_discarded(hurried: Node) -> None:
    before = len(hurried.quorum.records())
    begun, waiting = (hurried.controller.handle(large(name), 7) for name in ("t", "u"))
    for _ in range(5):
        await asyncio.sleep(0)
    hurried.quorum.depose()
    hurried.quorum.elect()
    for refused in (begun, waiting):
        with pytest.raises(ApiError) as refusal:
            await refused
        assert refusal.value.code == ErrorCode.NOT_CONTROLLER
    await until(lambda: hurried.controller.is_active)
    assert code_of(await hurried.controller.handle(large("v"), 7)) == 0
    assert list(hurried.cache.image.topics.by_name) == ["v"] and len(hurried.quorum.records()) == before + 11


async def test_an_append_that_the_quorum_refuses_ends_the_leadership() -> None:
    node = Node()
    node.quorum.elect()
    await node.register()
    node.quorum.is_leader = False
    assert await node.refused(creation("t")) == ErrorCode.NOT_CONTROLLER
    assert not node.controller.is_active


async def test_a_change_that_no_record_can_hold_is_refused_whole() -> None:
    node = Node()
    node.quorum.elect()
    await node.register()
    acls = [
        CreateAclsRequest.AclCreation(
            resource_type=2, resource_name=name, principal="User:a", host="*", operation=3, permission_type=3
        )
        for name in ("orders", "x" * 40_000)
    ]
    written = node.quorum.records()
    assert await node.refused(CreateAclsRequest(creations=acls)) == ErrorCode.INVALID_REQUEST
    assert (node.faults, node.quorum.records(), len(node.controller.image.acls.acls)) == ([], written, 0)
    await node.ask(CreateAclsRequest(creations=acls[:1]))
    assert len(node.controller.image.acls.acls) == 1


async def test_levels_that_are_not_served_stop_the_node_before_it_writes() -> None:
    bootstrap = BootstrapMetadata([BOOTSTRAPPED, level_record("share.version", 3)], "the file")
    node = Node(bootstrap=bootstrap)
    node.quorum.elect()
    assert not node.controller.is_active and node.quorum.records() == []
    (fault,) = node.faults
    assert isinstance(fault, UnsupportedMetadataError) and "barnabas format" in str(fault)

    node = Node()
    node.quorum.write(BOOTSTRAPPED, level_record("streams.version", 2))
    node.quorum.elect()
    assert not node.controller.is_active and "downgrade --feature streams.version=1" in str(node.faults[0])


async def test_the_epoch_of_a_broker_is_the_offset_of_its_registration() -> None:
    node = Node()
    node.quorum.elect()
    expected = node.quorum.log_end_offset
    response = await node.ask(registration())
    assert response.broker_epoch == expected
    behind = await node.ask(heartbeat(1, expected, expected - 1))
    assert behind == BrokerHeartbeatResponse(is_caught_up=False, is_fenced=True)
    caught_up = await node.ask(heartbeat(1, expected, expected))
    assert caught_up == BrokerHeartbeatResponse(is_caught_up=True, is_fenced=False)
    assert node.cache.is_alive(1)


@pytest.mark.parametrize("tag", [Tag.HEALTH_REPORT, Tag.LOG_REPORTS])
async def test_a_report_that_cannot_be_read_does_not_keep_its_broker_fenced(tag, caplog):
    node = Node()
    node.quorum.elect()
    epoch = (await node.ask(registration())).broker_epoch
    request = heartbeat(1, epoch, epoch)
    set_tag(request, tag, b"\xc1")
    assert not (await node.ask(request)).is_fenced
    assert "of broker 1 is left out because of an error" in caplog.text


@pytest.mark.parametrize("broker_id", [1, 7])
async def test_heartbeats_of_unknown_brokers_and_epochs_are_refused(broker_id: int) -> None:
    node = Node()
    node.quorum.elect()
    epoch = await node.register()
    assert await node.refused(heartbeat(broker_id, epoch + 1, 100)) == ErrorCode.STALE_BROKER_EPOCH


async def test_another_incarnation_of_a_live_broker_waits() -> None:
    node = Node()
    node.quorum.elect()
    await node.register(2, incarnation=1)
    assert await node.refused(registration(2, incarnation=2)) == ErrorCode.DUPLICATE_BROKER_REGISTRATION
    node.clock.now_s += 9.1
    await node.ask(registration(2, incarnation=2))
    assert node.cache.image.cluster.brokers[2].incarnation_id == uuid(2)


async def test_the_broker_of_this_process_need_not_wait_for_its_predecessors_session() -> None:
    node = Node(local_incarnation=2)
    node.quorum.write(BOOTSTRAPPED, broker_record(1, incarnation=1), broker_record(2))
    node.quorum.write(*topic_records("t", 1, [partition_record([1], leader_epoch=4)]))
    node.quorum.elect()
    await node.register(1, incarnation=2)
    changes = [record for record in node.quorum.records() if isinstance(record, PartitionChangeRecord)]
    assert [change.leader for change in changes] == [-1, 1]
    assert node.cache.image.topics.by_name["t"].partitions[0].leader_epoch == 6
    assert await node.refused(registration(2, incarnation=9)) == ErrorCode.DUPLICATE_BROKER_REGISTRATION


async def test_a_controlled_shutdown_waits_for_the_others() -> None:
    node = Node()
    node.quorum.elect()
    first, second = await node.register(1), await node.register(2, incarnation=2)
    topics = [
        CreateTopicsRequest.CreatableTopic(
            name="t",
            num_partitions=-1,
            replication_factor=-1,
            assignments=[CreateTopicsRequest.CreatableReplicaAssignment(partition_index=0, broker_ids=[1, 2])],
        )
    ]
    await node.ask(CreateTopicsRequest(topics=topics))
    seen = node.loader.published_offset
    await node.ask(heartbeat(2, second, seen))
    leaving = await node.ask(heartbeat(1, first, seen, want_shut_down=True))
    assert not leaving.should_shut_down and not leaving.is_fenced
    assert node.cache.image.topics.by_name["t"].partitions[0].leader == 2
    assert not (await node.ask(heartbeat(1, first, seen, want_shut_down=True))).should_shut_down
    await node.ask(heartbeat(2, second, node.loader.published_offset))
    assert (await node.ask(heartbeat(1, first, seen, want_shut_down=True))).should_shut_down
    assert not node.cache.is_alive(1)


async def test_the_only_broker_leaves_in_two_heartbeats() -> None:
    node = Node()
    node.quorum.elect()
    epoch = await node.register()
    await node.ask(creation("t"))
    assert not (await node.ask(heartbeat(1, epoch, 100, want_shut_down=True))).should_shut_down
    assert (await node.ask(heartbeat(1, epoch, 100, want_shut_down=True))).should_shut_down
    partition = node.cache.image.topics.by_name["t"].partitions[0]
    assert (partition.leader, partition.isr) == (-1, (1,))


async def test_reads_are_answered_from_committed_state() -> None:
    node = Node()
    node.quorum.write(BOOTSTRAPPED, broker_record(1), broker_record(2), *topic_records("t", 1, [partition_record([1])]))
    node.quorum.elect()
    node.quorum.commits_at_once = False
    partition = AlterPartitionReassignmentsRequest.ReassignablePartition(partition_index=0, replicas=[2])
    topic = AlterPartitionReassignmentsRequest.ReassignableTopic(name="t", partitions=[partition])
    moving = node.controller.handle(AlterPartitionReassignmentsRequest(topics=[topic]), 0)
    await until(lambda: node.controller.image.topics.by_name["t"].partitions[0].is_reassigning)
    listing = node.controller.handle(ListPartitionReassignmentsRequest(topics=None), 0)
    await asyncio.sleep(0)
    assert not moving.done()
    node.quorum.commit()
    assert (await listing).topics == []
    await moving
    [listed] = (await node.ask(ListPartitionReassignmentsRequest(topics=None))).topics
    assert (listed.name, listed.partitions[0].adding_replicas) == ("t", [2])


async def test_a_new_kraft_version_goes_to_raft_and_may_be_refused_there() -> None:
    node = Node()
    node.quorum.kraft_version = 0
    node.quorum.elect()
    update = UpdateFeaturesRequest(
        feature_updates=[
            UpdateFeaturesRequest.FeatureUpdateKey(feature="kraft.version", max_version_level=1, upgrade_type=1)
        ]
    )
    response = await node.ask(update, 2)
    assert isinstance(response, UpdateFeaturesResponse) and response.error_code == 0
    assert node.quorum.kraft_upgrades == [(1, False)] and isinstance(node.quorum.records()[-1], NoOpRecord)
    node.quorum.upgrade_error = ApiError(ErrorCode.INVALID_UPDATE_VERSION)
    assert await node.refused(update, 2) == ErrorCode.INVALID_UPDATE_VERSION


async def test_a_standby_begins_from_the_image_at_its_election() -> None:
    quorum = FakeQuorum()
    node = Node(quorum)
    quorum.write(BOOTSTRAPPED, broker_record(1, fenced=True))
    quorum.commit()
    assert await node.refused(creation("t")) == ErrorCode.NOT_CONTROLLER
    quorum.elect()
    behind = await node.ask(heartbeat(1, 10, 1))
    assert behind.is_fenced  # The broker must have replayed the image with which this controller began.
    assert not (await node.ask(heartbeat(1, 10, 2))).is_fenced


# ---- timers


async def test_a_timer_that_finds_the_leadership_lost_is_no_failure(caplog: pytest.LogCaptureFixture) -> None:
    node = Node(timing=NO_TIMERS._replace(max_idle_interval_s=0.01))
    node.quorum.elect()
    await node.register()
    node.quorum.is_leader = False
    node.clock.now_s += 1.0
    await until(lambda: not node.controller.is_active)
    assert "periodic task" not in caplog.text


async def test_an_idle_log_gets_a_noop_record() -> None:
    node = Node(timing=NO_TIMERS._replace(max_idle_interval_s=0.01))
    node.quorum.elect()
    for _ in range(2):
        before = len(node.quorum.records())
        node.clock.now_s += 0.02
        await until(lambda before=before: len(node.quorum.records()) > before)  # type: ignore[misc]
        assert isinstance(node.quorum.records()[-1], NoOpRecord)
    node.controller.close()


@pytest.mark.virtual_time
async def test_silent_brokers_are_fenced() -> None:
    node = Node(timing=NO_TIMERS._replace(broker_session_timeout_s=0.01), local_incarnation=1)
    node.quorum.elect()
    await node.register(1)
    await node.register(2, incarnation=2)
    node.clock.now_s += 0.5
    await until(lambda: not node.cache.is_alive(2))
    assert isinstance(node.quorum.records()[-1], BrokerRegistrationChangeRecord)
    # The broker of this process was silent for as long, but so was the process.
    assert node.cache.is_alive(1)
    node.controller.close()


async def test_very_many_partitions_go_on_in_turn_without_a_broker(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(broker_sessions, "PARTITIONS_AT_ONCE", 2)
    monkeypatch.setattr(time_slicing, "STEPS_BETWEEN_CLOCK_READS", 1)
    node = Node(timing=NO_TIMERS, clock=HurriedClock())
    node.quorum.write(BOOTSTRAPPED, broker_record(1), broker_record(2))
    shared = [partition_record([2, 1], leader=2) for _ in range(5)]
    node.quorum.write(*topic_records("t", 1, [*shared, partition_record([2], leader=2)]))
    node.quorum.elect()
    await until(lambda: node.controller.is_active)
    before = len(node.quorum.records())
    (silent,) = (each for each in node.controller.sessions.unfenced_brokers() if each.id == 2)
    node.controller.sessions.fence(silent, "it is silent")
    assert len(node.quorum.records()) == before
    written_until: list[int] = []
    answered = node.controller.handle(heartbeat(1, 10, 100), 1)
    answered.add_done_callback(lambda _: written_until.append(len(node.quorum.records())))
    await until(lambda: not node.cache.is_alive(2))
    assert written_until == [before + 2], "others are not held up until the end"
    partitions = node.cache.image.topics.by_name["t"].partitions.values()
    assert [(each.leader, each.isr) for each in partitions] == [(1, (1,))] * 5 + [(-1, (2,))]
    written = [type(record) for record in node.quorum.records()[before:]]
    assert written == [PartitionChangeRecord] * 6 + [BrokerRegistrationChangeRecord]
    node.controller.close()


@pytest.mark.virtual_time
async def test_a_paused_controller_does_not_fence_the_brokers() -> None:
    node = Node(timing=NO_TIMERS._replace(broker_session_timeout_s=0.01))
    node.quorum.elect()
    await node.register(1)
    node.clock.now_s += 30
    await asyncio.sleep(0.03)
    assert node.cache.is_alive(1)
    node.clock.now_s += 0.5
    await until(lambda: not node.cache.is_alive(1))
    node.controller.close()


async def test_leaders_go_back_to_their_preferred_replicas() -> None:
    node = Node(timing=NO_TIMERS._replace(leader_imbalance_check_interval_s=0.01, unclean_election_interval_s=0.01))
    node.quorum.write(BOOTSTRAPPED, broker_record(1), broker_record(2))
    node.quorum.write(*topic_records("t", 1, [partition_record([1, 2], leader=2)]))
    node.quorum.elect()
    node.clock.now_s += 1
    await until(lambda: node.cache.image.topics.by_name["t"].partitions[0].leader == 1)
    node.controller.close()


# ---- the channel


def channel_to(node: Node, timeout_s: float) -> ClusterControllerChannel:
    quota = no_quotas(node.clock).mutations
    requests = ControllerRequests(
        node.controller, cast(Any, None), cast(Any, None), quota, AuditLog(node.controller.clock, lambda: 0)
    )
    return ClusterControllerChannel(1, requests, lambda: None, node.clock, SeededRandom(), timeout_s, OPEN)


async def test_the_channel_waits_for_an_active_controller_and_asks_again() -> None:
    node = Node()
    channel = channel_to(node, 5.0)
    early = channel.send(registration())
    await asyncio.sleep(0)
    node.quorum.elect()
    assert isinstance(await early, BrokerRegistrationResponse)
    await node.register(1)
    node.quorum.commits_at_once = False
    waiting = channel.send(creation("t"))
    node.quorum.depose()
    node.quorum.commits_at_once = True
    await asyncio.sleep(0)
    node.quorum.elect()
    assert code_of(await waiting) == 0


async def test_the_channel_gives_up() -> None:
    node = Node()
    channel = channel_to(node, 0.01)
    with pytest.raises(ApiError) as refusal:
        await channel.send(creation("t"))
    assert refusal.value.code == ErrorCode.REQUEST_TIMED_OUT


async def test_the_channel_gives_up_on_a_controller_whose_log_is_stalled() -> None:
    node = Node()
    node.quorum.elect()
    await node.register()
    node.quorum.commits_at_once = False
    channel = channel_to(node, 0.01)
    with pytest.raises(ApiError) as refusal:
        await channel.send(creation("t"))
    assert refusal.value.code == ErrorCode.REQUEST_TIMED_OUT
    node.quorum.commit()
    await until(lambda: "t" in node.cache.image.topics.by_name)


async def test_the_channel_starts_requests_at_once_and_in_order() -> None:
    node = Node()
    node.quorum.elect()
    await node.register()
    channel = channel_to(node, 5.0)
    first, second = channel.send(creation("t")), channel.send(creation("t"))
    assert "t" in node.controller.image.topics.by_name
    assert [code_of(await first), code_of(await second)] == [0, ErrorCode.TOPIC_ALREADY_EXISTS]


async def test_refusals_come_through_the_channel() -> None:
    node = Node()
    node.quorum.elect()
    channel = channel_to(node, 5.0)
    with pytest.raises(ApiError) as refusal:
        await channel.send(heartbeat(3, 3, 3))
    assert refusal.value.code == ErrorCode.STALE_BROKER_EPOCH
