"""Replicas with other records at the same offsets are reported, and nothing else is."""

import asyncio
from unittest.mock import patch

import msgspec
import pytest

from broker.repair.comparison import responder
from broker.repair.service import SURVEY_INTERVAL_S
from protocol.errors import ErrorCode
from protocol.extensions.private_api import PrivateCallRequest, PrivateCallResponse
from protocol.extensions.recopy_call import RecopyLog, RecopyReply
from protocol.extensions.safeguards import Reason
from protocol.ids import uuid_to_string
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from tests.faults.repair.cluster import VALUES, Folder, on_cluster
from tests.faults.repair.other_records import change_value
from tests.faults.simulation.clients import TOPIC

extended = pytest.mark.extended
THIRD_DIFFERS = ((1, 2), (3,))


def differences(cluster, *nodes):
    """Returns the offset and the sides that each node reports."""
    listed = (cluster.nodes[node].node.broker.repairs.list_differences() for node in nodes or cluster.nodes)
    return [next(((each.offset, each.sides) for each in rows), None) for rows in listed]


def status(cluster, node):
    return cluster.nodes[node].node.broker.scrubber.status()


def change(cluster, node, *offsets, log=None):
    for offset in offsets:
        change_value(cluster.nodes[node].disk, log or cluster.log(node), offset)


async def scrub_one(cluster, node):
    cluster.nodes[node].scrub()
    await asyncio.sleep(0.1)
    await cluster.until(lambda: not status(cluster, node).is_running)


async def trim(cluster, offset):
    cluster.nodes[cluster.partition(TOPIC).leader].node.broker.replicas.find(TOPIC, 0).delete_records(offset)
    await cluster.write([b"after the trim"])
    await asyncio.sleep(2)


async def copy_from_leader(cluster, node, offset):
    leader = cluster.nodes[cluster.partition(TOPIC).leader].node.broker.replicas.find(TOPIC, 0)
    epoch = {"leader_id": leader.state.leader_id, "leader_epoch": leader.state.leader_epoch}
    call = msgspec.msgpack.encode(RecopyLog(topic_id=leader.topic_id, partition=0, offset=offset, starts=True, **epoch))
    copies = cluster.nodes[node].node.broker.requested_copies
    for _ in range(50):
        if msgspec.msgpack.decode(await copies.handle(call, has_backup=False), type=RecopyReply).state == "done":
            return
        await asyncio.sleep(0.2)
    raise AssertionError("the copy does not end")


async def fill_with_keys(cluster):
    """Only the record at offset 2 has a key that is written again."""
    await cluster.set({})
    for number, value in enumerate(VALUES[:20]):
        assert not await cluster.put(b"%d" % (2 if number == 4 else number), value)
    await asyncio.sleep(2)


def list_strays(cluster, node):
    return [name for name in cluster.nodes[node].disk.list_dir("/data") if name.endswith("-stray")]


@on_cluster()
async def test_a_difference_is_found_stored_and_ends_only_when_the_records_are_equal(cluster):
    await cluster.fill()
    with patch.object(responder, "read_digest", side_effect=AssertionError("equal logs are read once")):
        await cluster.scrub()
    size = cluster.log(1).size_bytes
    assert [(status(cluster, each).compared_bytes, status(cluster, each).uncompared_bytes) for each in (1, 2, 3)] == [
        (size, 0)
    ] * 3

    change(cluster, 3, 13, 20)
    contents = [cluster.folder(each).content() for each in cluster.nodes]
    await cluster.scrub()
    assert differences(cluster) == [(13, THIRD_DIFFERS)] * 3
    [found] = cluster.nodes[1].node.broker.repairs.list_differences()
    topic_id = cluster.nodes[1].node.broker.replicas.find(TOPIC, 0).topic_id
    assert (found.topic, found.partition, found.topic_id) == (TOPIC, 0, uuid_to_string(topic_id))
    assert status(cluster, 1).differences == status(cluster, 1).holes == 1
    assert status(cluster, 1).log_holes == cluster.nodes[1].node.broker.repairs.holes == 0

    log = cluster.log(3)
    await cluster.stop(cluster.nodes[3])
    await cluster.crash(1)
    await cluster.boot(1)
    await asyncio.sleep(12)
    assert differences(cluster, 1, 2) == [(13, THIRD_DIFFERS)] * 2
    assert Reason.REPLICAS_DIFFER in cluster.safeguards(1)
    assert [cluster.folder(each).content() for each in cluster.nodes] == contents

    change(cluster, 3, 13, log=log)
    await cluster.boot(3)
    await cluster.until(lambda: differences(cluster) == [(20, THIRD_DIFFERS)] * 3)
    change(cluster, 3, 20)
    await cluster.until(lambda: differences(cluster) == [None] * 3)
    await cluster.until(lambda: not any(map(cluster.safeguards, cluster.nodes)))


@on_cluster()
async def test_a_returning_replica_is_compared_without_a_scrub(cluster):
    await cluster.fill()
    log = cluster.log(3)
    await cluster.stop(cluster.nodes[3])
    change(cluster, 3, *range(11, len(VALUES)), log=log)
    await cluster.write([b"meanwhile"])
    await cluster.boot(3)
    await cluster.until(lambda: differences(cluster) == [(11, THIRD_DIFFERS)] * 3, 15)
    assert not any(status(cluster, each).started_ms for each in cluster.nodes)


@extended
@on_cluster()
async def test_a_scrub_of_one_broker_lets_the_others_read(cluster):
    await cluster.set({})
    await cluster.write(VALUES[:5])
    await asyncio.sleep(2)
    await cluster.scrub()
    await asyncio.sleep(3)
    change(cluster, 1, 3)
    change(cluster, 2, 3)
    await scrub_one(cluster, 3)
    assert differences(cluster, 3) == [(3, THIRD_DIFFERS)]


@extended
@on_cluster(3, {"barnabas.scrub.interval.ms": "20000"})
async def test_scheduled_passes_find_a_difference(cluster):
    await cluster.fill()
    change(cluster, 2, 4)
    await cluster.until(lambda: differences(cluster) == [(4, ((1, 3), (2,)))] * 3, 60)


@extended
@on_cluster()
async def test_a_difference_ends_with_its_records_or_its_topic(cluster):
    await cluster.set({})
    for start in (0, 5):
        await cluster.write(VALUES[start : start + 5])
    await asyncio.sleep(2)
    change(cluster, 3, 1, 6)
    await cluster.scrub()
    await trim(cluster, 2)
    await cluster.until(lambda: differences(cluster) == [(6, THIRD_DIFFERS)] * 3)
    await trim(cluster, 7)
    await cluster.until(lambda: differences(cluster) == [None] * 3)
    await cluster.scrub()  # The batch still differs, but only before the log's start.
    assert differences(cluster) == [None] * 3

    change(cluster, 3, 8)
    await cluster.scrub()
    assert differences(cluster) == [(8, THIRD_DIFFERS)] * 3
    await cluster.ask(DeleteTopicsRequest(topic_names=[TOPIC], timeout_ms=5000), 5, DeleteTopicsResponse)
    await cluster.until(lambda: differences(cluster) == [None] * 3)
    assert not any(list_strays(cluster, each) for each in cluster.nodes)


@extended
@on_cluster()
async def test_a_log_with_a_difference_is_not_compacted_until_a_side_is_kept(cluster):
    await fill_with_keys(cluster)
    change(cluster, 3, 2)
    await cluster.scrub()
    contents = [cluster.folder(each).content() for each in cluster.nodes]
    await cluster.set({"cleanup.policy": "compact"})
    await asyncio.sleep(12)
    assert [cluster.folder(each).content() for each in cluster.nodes] == contents
    assert differences(cluster) == [(2, THIRD_DIFFERS)] * 3
    await copy_from_leader(cluster, 3, 2)
    await cluster.until(lambda: differences(cluster) == [None] * 3)
    await cluster.until(lambda: not any(VALUES[2] in cluster.folder(each).content() for each in cluster.nodes))


@extended
@pytest.mark.parametrize(("loser", "cause"), [(3, "compaction"), (1, "compaction"), (1, "retention")])
@on_cluster()
async def test_a_replica_that_loses_its_record_keeps_its_side_until_a_copy(cluster, loser, cause):
    await fill_with_keys(cluster)
    change(cluster, 3, 2)
    await cluster.scrub()
    if cause == "compaction":  # As a pass does that was swapping a segment when the difference was found.
        with patch.object(cluster.nodes[loser].node.broker.replicas, "has_difference", lambda *_: False):
            await cluster.set({"cleanup.policy": "compact"})
            await cluster.until(lambda: cluster.log(loser).first_dirty_offset)
    else:
        await cluster.stop(cluster.nodes[2])  # It would learn the new start too.
        await trim(cluster, 3)
    await asyncio.sleep(12)
    running = (1, 2, 3) if cause == "compaction" else (1, 3)
    assert differences(cluster, *running) == [(2, THIRD_DIFFERS)] * len(running)
    await copy_from_leader(cluster, 3, 2)
    if cause == "retention":
        await cluster.boot(2)
    await cluster.until(lambda: differences(cluster) == [None] * 3)


@extended
@pytest.mark.parametrize("is_stopped", [False, True])
@on_cluster()
async def test_a_replica_with_a_difference_is_set_aside_when_it_is_moved_away(cluster, is_stopped):
    await fill_with_keys(cluster)
    change(cluster, 3, 2)
    await cluster.scrub()
    content = cluster.folder(3).content()
    if is_stopped:
        await cluster.stop(cluster.nodes[3])
    await cluster.reassign([1, 2])
    if is_stopped:
        await cluster.boot(3)
    await cluster.until(lambda: differences(cluster) == [None] * 3)
    [stray] = list_strays(cluster, 3)
    assert Folder(cluster.nodes[3].disk, f"/data/{stray}").content() == content
    assert cluster.safeguards(3) == {Reason.STRAY_LOG}
    await asyncio.sleep(SURVEY_INTERVAL_S)  # Broker 2 has yet to check the last report of broker 1.
    await cluster.reassign([1])
    await asyncio.sleep(2)
    assert not list_strays(cluster, 2)


@extended
@on_cluster()
async def test_a_difference_ends_only_after_the_rest_of_the_log_is_compared(cluster):
    await cluster.fill()
    change(cluster, 3, 1)
    change(cluster, 2, 28)
    await cluster.scrub()
    assert differences(cluster) == [(1, THIRD_DIFFERS)] * 3
    with (
        patch("broker.repair.comparison.responder.RANGE_BYTES", 512),
        patch("broker.repair.comparison.differences.RANGE_BYTES", 512),
        patch("broker.repair.comparison.differences.SEARCH_BYTES", 512),
    ):
        await cluster.stop(cluster.nodes[2])
        await copy_from_leader(cluster, 3, 1)
        await asyncio.sleep(15)
        assert Reason.REPLICAS_DIFFER in cluster.safeguards(1)
        assert cluster.nodes[1].node.broker.repairs.list_differences()[0].compared_offset == 1
        cluster.nodes[1].disk.write_back()
        await cluster.crash(1)
        await cluster.boot(1)
        with patch("broker.repair.comparison.service.ComparisonService._compare_last_batches", return_value=True):
            await cluster.boot(2)
            await cluster.until(lambda: differences(cluster) == [(28, ((1, 3), (2,)))] * 3)


@extended
@on_cluster()
async def test_holes_and_absent_replicas_are_not_compared(cluster):
    await cluster.fill()
    for node in cluster.nodes:
        cluster.folder(node).flip(1)
    await cluster.scrub()
    found = status(cluster, 1)
    assert 0 < found.compared_bytes <= cluster.log(1).size_bytes - cluster.log(1).segments[1].size
    assert found.uncompared_bytes and "broker 2: a replica is damaged" in found.uncompared_reasons
    await cluster.stop(cluster.nodes[3])
    await cluster.scrub()
    found = status(cluster, 1)
    assert not found.compared_bytes and "broker 3: a replica is not in sync" in found.uncompared_reasons
    assert differences(cluster, 1, 2) == [None] * 2


@extended
@on_cluster()
async def test_compaction_is_no_difference_even_without_the_cleaners_position(cluster):
    await cluster.set({"cleanup.policy": "compact"})
    await cluster.nodes[3].node.broker.log_cleaner.stop()
    for number, value in enumerate(VALUES):
        assert not await cluster.put(b"%d" % (number % 3), value, (b"own %d" % number, None))
    await cluster.until(lambda: all(cluster.log(each).first_dirty_offset for each in (1, 2)))
    await asyncio.sleep(5)
    assert cluster.folder(1).content() != cluster.folder(3).content()
    await cluster.scrub()
    found = status(cluster, 3)
    assert found.compared_bytes and "broker 1: compaction has changed them" in found.uncompared_reasons
    for node in (1, 2):
        await cluster.nodes[node].node.broker.log_cleaner.stop()
        cluster.log(node).first_dirty_offset = 0
    await cluster.scrub()
    assert differences(cluster) == [None] * 3
    assert status(cluster, 3).uncompared_bytes

    change(cluster, 3, 58)
    await cluster.scrub()
    assert differences(cluster) == [(58, THIRD_DIFFERS)] * 3


@extended
@on_cluster(3, {"min.insync.replicas": "1"})
async def test_committed_records_that_an_unclean_election_replaces_are_no_difference(cluster):
    await cluster.create("pair", [1, 2])
    await cluster.set({"unclean.leader.election.enable": "true"}, "pair")
    await cluster.produce("pair")
    for stopped, running, size in ((2, 1, 100), (1, 2, 200)):
        await cluster.stop(cluster.nodes[stopped])
        if running == 2:
            await cluster.boot(2)
        await cluster.until(lambda isr=(running,): cluster.partition("pair").isr == isr)
        await asyncio.sleep(1)
        for _ in range(3):
            await cluster.produce("pair", size=size)
        assert cluster.log(running, "pair").high_watermark == 4
    with patch("broker.repair.comparison.differences.Differences._set") as stored:
        await cluster.boot(1)
        for _ in range(10):
            await cluster.scrub()
        await cluster.until_healthy()
        await asyncio.sleep(3)
        await cluster.scrub()
    assert not stored.called
    assert (
        cluster.folder(1, "pair").content() == cluster.folder(2, "pair").content() and status(cluster, 1).compared_bytes
    )


@extended
@on_cluster()
async def test_brokers_without_the_call_are_not_compared(cluster):
    await cluster.write([b"value"])
    await asyncio.sleep(2)
    change(cluster, 3, 0)
    with patch("broker.repair.comparison.exchange.PRIVATE_CLIENT_ID", "unknown to the other release"):
        await cluster.scrub()
    found = status(cluster, 1)
    assert (found.compared_bytes, found.uncompared_bytes, found.holes) == (0, cluster.log(1).size_bytes, 0)
    assert "broker 2: it is Apache Kafka" in found.uncompared_reasons


@on_cluster(1)
async def test_a_single_replica_is_not_compared_and_bad_calls_are_refused(cluster):
    await cluster.write([b"value"])
    await cluster.scrub()
    found = status(cluster, 1)
    assert (found.compared_bytes, found.uncompared_reasons) == (0, ("a partition has no other replica",))
    for call, code in ((b"\x81\xa4type\xafCompareReplicas", "INVALID_REQUEST"), (b"garbage", "UNSUPPORTED_VERSION")):
        response = await cluster.ask(PrivateCallRequest(call=call), 0, PrivateCallResponse, 1)
        assert response.error_code == ErrorCode[code]
