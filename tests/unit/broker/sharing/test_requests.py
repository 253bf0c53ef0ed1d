"""ShareFetch and ShareAcknowledge over sockets, with real logs and a real share coordinator."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from broker.coordinator.share_state.values import ReadSummary, StateResult
from broker.sharing.in_flight import ACCEPT, GAP, RELEASE, RENEW
from protocol.errors import ErrorCode
from protocol.messages.share_fetch import ShareFetchResponse
from protocol.metadata.configs import FeatureLevelRecord
from protocol.metadata.topics import PartitionChangeRecord
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.files import DiskFile
from tests.support.quotas import quota_record
from tests.support.waiting import DEADLINE_S, until
from tests.support.wire import WireClient
from tests.unit.broker import transactions
from tests.unit.broker.mini_node import MiniNode, batch, mini_node, produce
from tests.unit.broker.sharing.members import (
    GROUP,
    KNOWN,
    PROPERTIES,
    Member,
    acquired,
    initialize,
    key_of,
    member_of,
    setting,
)

TEN = [b"%d" % number for number in range(10)]


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[MiniNode]:
    limits = {"group.share.max.share.sessions": "3", "group.share.max.size": "3"}
    async with mini_node(tmp_path, PROPERTIES | limits, known=KNOWN) as running:
        await running.create_topic("t")
        await initialize(running)
        yield running


@pytest.fixture
async def a(node: MiniNode) -> AsyncIterator[Member]:
    async with member_of(node, "a") as member:
        yield member


@pytest.fixture
async def b(node: MiniNode) -> AsyncIterator[Member]:
    async with member_of(node, "b") as member:
        yield member


def only(response: ShareFetchResponse) -> Any:
    ((partition,),) = [topic.partitions for topic in response.responses]
    return partition


async def waiting(node: MiniNode, count: int = 1) -> None:
    await until(lambda: node.services.sharing.waiting_count == count)


@pytest.mark.parametrize("size", [1, 3000])
async def test_members_get_different_whole_batches(client: WireClient, a: Member, b: Member, size: int) -> None:
    for _ in range(4):
        await produce(client, "t", batch(*[bytes(size)] * 10))
    first, second = await a.fetch(max_records=15), await b.fetch(max_records=5, share_acquire_mode=1)
    assert (acquired(first), acquired(second)) == ([(0, 19, 1)], [(20, 24, 1)])
    assert [each.base_offset for each in iter_batches(only(first).records)] == [0, 10]
    assert [each.base_offset for each in iter_batches(only(second).records)] == [20]
    assert await a.acquire(max_bytes=1) == [(25, 29, 1)]


async def test_acknowledgements_are_stored_and_shown(node: MiniNode, client: WireClient, a: Member, b: Member) -> None:
    await produce(client, "t", batch(*TEN))
    await a.fetch()
    assert await a.acknowledge((0, 3, ACCEPT), (4, 5, RELEASE)) == ErrorCode.NONE
    assert await b.acquire() == [(4, 5, 2)]
    assert await a.acknowledge((4, 5, ACCEPT)) == ErrorCode.INVALID_RECORD_STATE
    (view,) = node.services.sharing.views(GROUP)
    assert [run[:5] for run in view.runs] == [(4, 5, "acquired", 2, "b"), (6, 9, "acquired", 1, "a")]
    assert await a.acquire((6, 9, ACCEPT), max_wait_ms=0) == []
    summary = await node.services.share_persister.call(key_of(node), ReadSummary())
    assert (summary.start_offset, summary.delivery_complete_count) == (4, 4)


async def test_fetches_wait_in_line_for_records(node: MiniNode, client: WireClient, a: Member, b: Member) -> None:
    a.send_fetch()
    await waiting(node)
    b.send_fetch()
    await waiting(node, 2)
    await produce(client, "t", batch(*TEN))
    assert acquired(await a.answer()) == [(0, 9, 1)]
    await a.acknowledge((0, 9, RELEASE))
    assert acquired(await b.answer()) == [(0, 9, 2)]


async def test_nothing_is_locked_before_there_are_min_bytes(node: MiniNode, client: WireClient, a: Member) -> None:
    await produce(client, "t", batch(*TEN))
    a.send_fetch(min_bytes=1000)
    await waiting(node)
    assert node.services.sharing.counters.acquired == 0
    await produce(client, "t", batch(bytes(1000)))
    assert acquired(await a.answer()) == [(0, 10, 1)]


async def test_the_end_of_a_lock_wakes_the_next_member(
    node: MiniNode, client: WireClient, a: Member, b: Member
) -> None:
    await produce(client, "t", batch(*TEN))
    await a.fetch()
    group = node.services.sharing.manager.partitions()[0].group
    group._settings = group.settings._replace(lock_duration_ms=1)
    nothing = {"max_bytes": 0, "min_bytes": 0, "max_records": 0, "max_wait_ms": 0}
    assert await a.acquire((0, 4, RENEW), is_renew_ack=True, **nothing) == []
    assert await b.acquire() == [(0, 4, 2)]


@pytest.mark.parametrize("is_closed_properly", [True, False])
async def test_the_end_of_a_session_releases(
    node: MiniNode, client: WireClient, a: Member, b: Member, is_closed_properly: bool
) -> None:
    await produce(client, "t", batch(*TEN))
    await a.fetch()
    await a.acknowledge((0, 4, ACCEPT))
    a.send_fetch()
    await waiting(node)
    b.send_fetch()
    await waiting(node, 2)
    if is_closed_properly:
        a.send_fetch(share_session_epoch=-1)
    else:
        a.client.writer.close()
    assert acquired(await b.answer()) == [(5, 9, 2)]
    b.client.writer.close()
    sharing = node.services.sharing
    await until(lambda: (sharing.sessions_count, sharing.partitions_count) == (0, 0))
    async with member_of(node, "c") as c:
        assert await c.acquire() == [(5, 9, 3)]


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"share_session_epoch": 7}, ErrorCode.INVALID_SHARE_SESSION_EPOCH),
        ({"member_id": "other"}, ErrorCode.SHARE_SESSION_NOT_FOUND),
        ({"member_id": "x" * 37}, ErrorCode.INVALID_REQUEST),
        ({"group_id": None}, ErrorCode.INVALID_REQUEST),
        ({"is_renew_ack": True}, ErrorCode.INVALID_REQUEST),
        ({"share_acquire_mode": 2}, ErrorCode.INVALID_REQUEST),
        ({"max_records": -1}, ErrorCode.INVALID_REQUEST),
    ],
)
async def test_invalid_share_requests_are_refused(a: Member, fields: dict[str, Any], code: ErrorCode) -> None:
    await a.fetch(max_wait_ms=0)
    assert (await a.fetch(**fields)).error_code == code


async def test_sessions_have_a_limit(a: Member) -> None:
    codes = [(await a.fetch(member_id=name, share_session_epoch=0, max_wait_ms=0)).error_code for name in "wxyzw"]
    assert codes == [0, 0, 0, ErrorCode.SHARE_SESSION_LIMIT_REACHED, 0]


async def test_without_the_feature_nothing_is_served(node: MiniNode, a: Member) -> None:
    await a.fetch(max_wait_ms=0)
    await node.publish(FeatureLevelRecord(name="share.version", feature_level=0))
    assert (await a.fetch()).error_code == await a.acknowledge() == ErrorCode.UNSUPPORTED_VERSION
    assert (node.services.sharing.sessions_count, node.services.sharing.partitions_count) == (0, 0)


@pytest.mark.parametrize(("strategy", "first"), [("earliest", 0), ("by_duration:PT1H", 1), ("latest", 2)])
async def test_where_a_group_begins(node: MiniNode, client: WireClient, a: Member, strategy: str, first: int) -> None:
    await node.publish(setting("share.auto.offset.reset", strategy))
    await produce(client, "t", batch(b"old", timestamp=node.clock.wall_ms() - 7_200_000))
    await produce(client, "t", batch(b"new"))
    await a.fetch(max_wait_ms=0, min_bytes=0, max_records=0)
    a.send_fetch(min_bytes=1000)
    await until(lambda: list(node.services.sharing.views()))
    await produce(client, "t", batch(bytes(1000)))
    assert acquired(await a.answer()) == [(first, 2, 1)]
    assert (await node.services.share_persister.call(key_of(node), ReadSummary())).start_offset == first


async def test_records_wait_for_a_group_that_has_had_none_yet(
    node: MiniNode, client: WireClient, a: Member, b: Member
) -> None:
    await node.publish(setting("share.auto.offset.reset", "latest"))
    await produce(client, "t", batch(b"before the group"))
    await a.fetch(max_wait_ms=0)
    await until(lambda: list(node.services.sharing.views()))
    await a.acknowledge(share_session_epoch=-1)
    await until(lambda: not node.services.sharing.partitions_count)
    await produce(client, "t", batch(b"while nobody works"))
    assert (await node.services.share_persister.call(key_of(node), ReadSummary())).start_offset == 1
    assert await b.acquire() == [(1, 1, 1)]


async def test_the_start_of_the_log_moves_on(node: MiniNode, client: WireClient, a: Member) -> None:
    for _ in range(3):
        await produce(client, "t", batch(*TEN))
    await a.fetch(max_records=10)
    node.replicas.replica("t", 0).delete_records(15)
    assert await a.acquire() == [(15, 29, 1)]
    assert await a.acknowledge((0, 9, ACCEPT)) == ErrorCode.NONE


async def test_gaps_of_compaction_are_passed(node: MiniNode, a: Member) -> None:
    replica = node.replicas.replica("t", 0)
    for offset in (5000, 5002, 90_000):
        data = build_batch([Record(offset, 0, b"k", b"v")], partition_leader_epoch=0)
        replica.log.append_as_follower(data, leader_epoch=0, now_ms=0)
    replica.on_append()
    assert await a.acquire() == [(5000, 5000, 1), (5002, 5002, 1)]
    assert await a.acquire((5000, 5002, ACCEPT)) == [(90_000, 90_000, 1)]


async def test_read_committed(node: MiniNode, a: Member) -> None:
    await node.publish(setting("share.isolation.level", "read_committed"))
    transactions.append(node, b"aborted", b"aborted")
    transactions.append(node, b"committed", producer_id=8)
    a.send_fetch()
    await waiting(node)
    await transactions.write(node, transactions.marker(("t", 0), producer_id=8))
    assert node.services.sharing.counters.acquired == 0
    await transactions.write(node, transactions.marker(("t", 0), is_commit=False))
    assert acquired(await a.answer()) == [(2, 2, 1)]


async def await_finished(node: MiniNode, count: int) -> None:
    """Waits until the stored state, from which the lag is computed, has so many finished offsets."""
    async with asyncio.timeout(DEADLINE_S):
        while True:
            state = await node.services.share_persister.call(key_of(node), ReadSummary())
            if state.start_offset + state.delivery_complete_count == count:
                return
            await asyncio.sleep(0.01)


@pytest.mark.parametrize("isolation", ["read_committed", "read_uncommitted"])
@pytest.mark.parametrize("kind", [None, GAP, ACCEPT, RELEASE])
async def test_markers_need_no_acknowledgement(node: MiniNode, a: Member, isolation: str, kind: int | None) -> None:
    await node.publish(setting("share.isolation.level", isolation))
    for producer_id in (8, 9):
        transactions.append(node, b"job", producer_id=producer_id)
        await transactions.write(node, transactions.marker(("t", 0), producer_id=producer_id))
    assert await a.acquire() == [(0, 0, 1), (2, 2, 1)]
    markers = [] if kind is None else [(1, 1, kind), (3, 3, kind)]
    assert await a.acknowledge(*sorted([(0, 0, ACCEPT), (2, 2, RELEASE), *markers])) == ErrorCode.NONE
    await await_finished(node, 3)
    assert await a.acquire() == [(2, 2, 2)]
    assert await a.acknowledge((2, 2, ACCEPT)) == ErrorCode.NONE
    await await_finished(node, 4)


async def test_an_emptied_batch_does_not_use_up_the_locks(node: MiniNode, client: WireClient, a: Member) -> None:
    emptied = build_batch((), base_offset=0, last_offset=4999, max_timestamp=0, partition_leader_epoch=0)
    node.replicas.replica("t", 0).log.append_as_follower(emptied, leader_epoch=0, now_ms=0)
    await produce(client, "t", batch(b"job"))
    assert await a.acquire() == [(5000, 5000, 1)]
    assert await a.acknowledge((0, 4999, GAP), (5000, 5000, ACCEPT)) == ErrorCode.NONE


async def test_a_cold_log_is_read_off_the_loop(client: WireClient, a: Member, monkeypatch: pytest.MonkeyPatch) -> None:
    await produce(client, "t", batch(*TEN))
    monkeypatch.setattr(DiskFile, "pread_nowait", lambda *_: None)
    response = await a.fetch()
    assert [record.value for each in iter_batches(only(response).records) for record in each.records()] == TEN


async def test_a_fetch_that_waits_hears_of_the_new_leader(node: MiniNode, a: Member) -> None:
    a.send_fetch()
    await waiting(node)
    await node.publish(PartitionChangeRecord(topic_id=a.topic_id, partition_id=0, leader=2, replicas=[1, 2], isr=[2]))
    told = only(await a.answer())
    assert (told.error_code, told.current_leader.leader_id) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, 2)
    assert node.services.sharing.partitions_count == 0


async def test_locks_outlast_a_new_epoch_of_the_same_leader(node: MiniNode, client: WireClient, a: Member) -> None:
    await produce(client, "t", batch(*TEN))
    await a.fetch()
    await node.publish(PartitionChangeRecord(topic_id=a.topic_id, partition_id=0, leader=1))
    assert node.replicas.replica("t", 0).state.leader_epoch == 1
    assert await a.acknowledge((0, 9, ACCEPT)) == ErrorCode.NONE


async def test_share_partitions_go_with_their_topic(node: MiniNode, a: Member) -> None:
    a.send_fetch()
    await waiting(node)
    await node.delete_topic("t")
    assert only(await a.answer()).error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert node.services.sharing.partitions_count == 0


async def test_a_new_state_epoch_fences_the_leader(node: MiniNode, client: WireClient, a: Member) -> None:
    await produce(client, "t", batch(*TEN))
    await a.fetch()
    await initialize(node, epoch=2, start_offset=7)
    assert await a.acknowledge((0, 9, ACCEPT)) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert await a.acquire() == [(7, 9, 1)]


async def test_a_response_waits_for_the_write_and_reports_its_failure(
    node: MiniNode, client: WireClient, a: Member, monkeypatch: pytest.MonkeyPatch
) -> None:
    await produce(client, "t", batch(*TEN))
    await a.fetch()
    await produce(client, "t", batch(*TEN))
    write: asyncio.Future[StateResult] = asyncio.get_running_loop().create_future()
    with monkeypatch.context() as patch:
        patch.setattr(node.services.share_persister, "write", lambda *_: write)
        a.send_fetch((0, 9, ACCEPT))
        await until(lambda: node.services.sharing.counters.acquired == 20)
    write.set_result(StateResult(ErrorCode.NOT_COORDINATOR))
    assert only(await a.answer()).acknowledge_error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert await a.acknowledge((0, 19, ACCEPT)) == ErrorCode.NONE


async def test_partitions_take_turns(node: MiniNode, client: WireClient) -> None:
    await node.create_topic("u", 3)
    await initialize(node, "u")
    for partition in (0, 1, 2) * 3:
        await produce(client, "u", batch(*TEN), partition=partition)
    async with member_of(node, "a", "u") as member:
        answers = [await member.fetch(max_records=count) for count in (500, 10, 30)]
    assert [each.partition_index for r in answers for each in r.responses[0].partitions if each.records] == [0, 1, 2]


@pytest.mark.parametrize("between", ["an acknowledgement", "a fetch of no records"])
@pytest.mark.parametrize(("count", "busy"), [(2, (0, 1)), (4, (0, 1))])
async def test_turns_depend_only_on_the_records_that_were_served(node, client, between, count, busy):
    await node.create_topic("u", count)
    await initialize(node, "u")
    for partition in busy * 4:
        await produce(client, "u", batch(*TEN), partition=partition)
    served = []
    async with member_of(node, "a", "u") as member:
        for _ in range(6):
            response = await member.fetch(max_records=10)
            served += [each.partition_index for each in response.responses[0].partitions if each.records]
            await (member.acknowledge() if between == "an acknowledgement" else member.fetch(max_records=0))
    assert served == [*busy] * 3


async def test_a_member_over_its_quota_gets_its_records_and_pauses(
    node: MiniNode, client: WireClient, a: Member
) -> None:
    await node.publish(quota_record("consumer_byte_rate", 1000, user=None))
    await produce(client, "t", batch(bytes(50_000)))
    response = await a.fetch()
    assert acquired(response) == [(0, 0, 1)] and response.throttle_time_ms > 0
