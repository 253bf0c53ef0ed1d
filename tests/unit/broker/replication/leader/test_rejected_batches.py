"""If the first of several batches gets a retriable error, the producer has to resend that one first."""

from __future__ import annotations

import asyncio
import errno
import threading
from collections.abc import Sequence

import pytest

from broker.replication.leader.rejected_batches import BEGINNINGS, REMEMBERED_S
from protocol.errors import ErrorCode
from protocol.messages.produce import ProduceResponse
from protocol.metadata.topics import PartitionChangeRecord
from protocol.wire import Buffer
from storage.files import DiskFile
from tests.support.disk_writes import replace_writes
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import MiniNode, batch, fetch, node_fixture, produce, produce_request, values_of

PRODUCER_ID = 7


node = node_fixture()


def numbered(sequence: int, *, epoch: int = 0, value: bytes | None = None) -> bytes:
    value = b"%d" % sequence if value is None else value
    return batch(value, producer_id=PRODUCER_ID, producer_epoch=epoch, base_sequence=sequence)


async def codes_of(client: WireClient, *sequences: int, epoch: int = 0) -> list[ErrorCode]:
    return [
        ErrorCode((await produce(client, "t", numbered(each, epoch=epoch), acks=1)).error_code) for each in sequences
    ]


async def test_a_new_producer_must_start_with_the_refused_batch(node: MiniNode, client: WireClient) -> None:
    """The log does not know the producer yet, and would accept any first sequence. librdkafka would then treat the
    earlier batches as written."""
    refused = ErrorCode.NOT_LEADER_OR_FOLLOWER
    topic_id = await node.create_topic("t", replicas=[1, 2], isr=[1, 2], leader=2)
    assert await codes_of(client, 0, 1) == [refused] * 2
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1, isr=[1]))
    assert await codes_of(client, 2, 1) == [refused] * 2
    assert await codes_of(client, 0, 1, 2) == [ErrorCode.NONE] * 3
    assert values_of(await fetch(client, "t", 0)) == [b"0", b"1", b"2"]


async def test_the_topic_was_not_known_yet(node: MiniNode, client: WireClient) -> None:
    unknown = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert await codes_of(client, 0) == [unknown]
    await node.create_topic("t")
    assert await codes_of(client, 1, 0, 1) == [unknown, ErrorCode.NONE, ErrorCode.NONE]


async def test_the_topic_was_not_known_yet_by_its_id(node: MiniNode, client: WireClient) -> None:
    """As above; the id is asked for before the topic has come to this broker."""
    topic_id = await node.create_topic("t")
    hosted = node.replicas.by_name.pop(("t", 0))

    async def code_of(sequence: int) -> int:
        asked = produce_request({("t", 0): numbered(sequence)}, acks=1)
        asked.topic_data[0].name, asked.topic_data[0].topic_id = "", topic_id
        response = await client.ask(asked, 13, ProduceResponse)
        return response.responses[0].partition_responses[0].error_code

    assert await code_of(0) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    node.replicas.by_name["t", 0] = hosted
    assert [await code_of(each) for each in (1, 0, 1)] == [ErrorCode.NOT_LEADER_OR_FOLLOWER, 0, 0]


async def test_another_epoch_and_permanent_refusals_do_not_count(node: MiniNode, client: WireClient) -> None:
    topic_id = await node.create_topic("t", replicas=[1, 2], isr=[1, 2], leader=2)
    await codes_of(client, 0, epoch=3)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1, isr=[1]))
    damaged = bytearray(numbered(5, epoch=4))
    damaged[-1] ^= 1
    assert (await produce(client, "t", bytes(damaged))).error_code == ErrorCode.CORRUPT_MESSAGE
    # Retention may have removed all that this producer wrote.
    assert await codes_of(client, 6, epoch=4) == [ErrorCode.NONE]


async def test_sequences_begin_again_after_the_last_one(node: MiniNode, client: WireClient) -> None:
    last = 2**31 - 1
    topic_id = await node.create_topic("t", replicas=[1, 2], isr=[1, 2], leader=2)
    await codes_of(client, last)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1, isr=[1]))
    assert await codes_of(client, 0, last, 0) == [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NONE, ErrorCode.NONE]


async def test_a_refusal_is_eventually_forgotten(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    topic_id = await node.create_topic("t", replicas=[1, 2], isr=[1, 2], leader=2)
    await codes_of(client, 0)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1, isr=[1]))
    refused = node.replicas.refused_batches
    later_s = node.clock.monotonic() + REMEMBERED_S
    monkeypatch.setattr(refused, "_monotonic", lambda: later_s)
    assert await codes_of(client, 1) == [ErrorCode.NONE]
    assert not refused.refusals, "appends need not look any more"


async def test_a_new_producer_gives_up_its_first_batch(node: MiniNode, client: WireClient) -> None:
    """Java's producer does this after delivery.timeout.ms. Kafka accepts the next batch, too."""
    refused = ErrorCode.NOT_LEADER_OR_FOLLOWER
    topic_id = await node.create_topic("t", replicas=[1, 2], isr=[1, 2], leader=2)
    await codes_of(client, 0, 1)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1, isr=[1]))
    assert await codes_of(client, *[1] * BEGINNINGS, 1, 2) == [refused] * BEGINNINGS + [ErrorCode.NONE] * 2


async def test_a_producer_that_is_known_gives_up_a_batch(node: MiniNode, client: WireClient) -> None:
    """The producer has to learn of the gap in order to continue in a new epoch."""
    refused, gap = ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    topic_id = await node.create_topic("t", replicas=[1, 2], isr=[1, 2])
    await codes_of(client, 0)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=2))
    await codes_of(client, 1, 2)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1))
    assert await codes_of(client, *[2] * BEGINNINGS, 2) == [refused] * BEGINNINGS + [gap]
    assert await codes_of(client, 0, 1, epoch=1) == [ErrorCode.NONE] * 2


async def test_the_refused_batch_was_for_a_deleted_topic(node: MiniNode, client: WireClient) -> None:
    """The producer sends several batches at once to the recreated topic. At first they look like successors of the
    refused batch."""
    topic_id = await node.create_topic("t", replicas=[1, 2], isr=[1, 2], leader=2)
    await codes_of(client, 0)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1, isr=[1]))
    assert await codes_of(client, 0, 1) == [ErrorCode.NONE] * 2
    await node.delete_topic("t")
    await node.create_topic("t")
    for _ in range(1 + BEGINNINGS + 1):
        codes = await codes_of(client, 2, 3)
    assert codes == [ErrorCode.NONE] * 2


async def test_a_producer_that_keeps_resending_the_first_batch_has_not_given_it_up(
    node: MiniNode, client: WireClient
) -> None:
    refused = ErrorCode.NOT_LEADER_OR_FOLLOWER
    topic_id = await node.create_topic("t", replicas=[1, 2], isr=[1, 2], leader=2)
    for _ in range(2 * BEGINNINGS):
        await codes_of(client, 0, 1, 2)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1, isr=[1]))
    assert await codes_of(client, 1, 2, 3) == [refused] * 3, "what was under way behind the first"
    assert await codes_of(client, 0, 1, 2, 3) == [ErrorCode.NONE] * 4


async def test_a_slow_disk_without_room_for_the_first(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The second would fit, and both are in the queue by the time that the first one fails."""
    pwritev = DiskFile.pwritev

    def nearly_full(file: DiskFile, buffers: Sequence[Buffer], offset: int) -> int:
        if sum(map(len, buffers)) > 1000:
            raise OSError(errno.ENOSPC, "a test", file.path)
        return pwritev(file, buffers, offset)

    await node.create_topic("t")
    replica = node.replicas.replica("t", 0)
    monkeypatch.setattr(node.replicas.slow_directories, "is_slow", lambda _: True)
    node.replicas.slow_directories.slow[replica.log.log_dir] = node.clock.monotonic() + 1000
    with monkeypatch.context() as full:
        replace_writes(full, nearly_full)
        for records in (numbered(0, value=bytes(2000)), numbered(1), numbered(2)):
            client.send(produce_request({("t", 0): records}, acks=1), 12)
        answers = [(await client.receive(ProduceResponse, 12)).responses[0].partition_responses[0] for _ in range(3)]
    assert [each.error_code for each in answers] == [ErrorCode.KAFKA_STORAGE_ERROR] * 3
    assert replica.log.log_end_offset == 0
    await asyncio.sleep(0)
    assert await codes_of(client, 0, 1, 2) == [ErrorCode.NONE] * 3


async def test_a_slow_disk_that_is_to_write_the_first_and_the_second(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Both wait behind another write, and the second must not be judged before the first is there. Its producer would
    hear of a gap, as its request has a partition that is written later; and a transaction would be aborted."""
    topic_id = await node.create_topic("t", replicas=[1, 2], isr=[1, 2], leader=2)
    await node.create_topic("other")
    await codes_of(client, 0)
    await node.publish(PartitionChangeRecord(topic_id=topic_id, partition_id=0, leader=1, isr=[1]))
    pwritev, may_write = DiskFile.pwritev, threading.Event()

    def held_up(file: DiskFile, buffers: Sequence[Buffer], offset: int) -> int:
        may_write.wait()
        return pwritev(file, buffers, offset)

    replica = node.replicas.replica("t", 0)
    monkeypatch.setattr(node.replicas.slow_directories, "is_slow", lambda _: True)
    node.replicas.slow_directories.slow[replica.log.log_dir] = node.clock.monotonic() + 1000
    replace_writes(monkeypatch, held_up)
    requests = (
        {("t", 0): batch(b"before")},
        {("other", 0): batch(b"before")},
        {("t", 0): numbered(0)},
        {("other", 0): batch(b"beside"), ("t", 0): numbered(1)},
    )
    try:
        for request in requests:
            client.send(produce_request(request, acks=1), 12)
        while replica.writes is None or len(replica.writes._pending) < 2:
            await asyncio.sleep(0.001)
    finally:
        may_write.set()
    answers = [await client.receive(ProduceResponse, 12) for _ in requests]
    codes = [part.error_code for answer in answers for topic in answer.responses for part in topic.partition_responses]
    assert codes == [ErrorCode.NONE] * 5


async def send_oversized(node, client, count):
    """Creates the topic, and sends a new producer's first batch, which is too large for it."""
    await node.create_topic("t", configs={"max.message.bytes": "1000"})
    records = batch(*[b"x" * (2000 // count)] * count, producer_id=PRODUCER_ID, producer_epoch=0, base_sequence=0)
    assert (await produce(client, "t", records, acks=1)).error_code == ErrorCode.MESSAGE_TOO_LARGE


async def test_a_first_batch_that_is_split_is_not_overtaken(node, client):
    await send_oversized(node, client, 2)
    assert await codes_of(client, 2, 3, 4, 5) == [ErrorCode.NOT_ENOUGH_REPLICAS] * 4
    assert await codes_of(client, *range(6)) == [ErrorCode.NONE] * 6
    assert await codes_of(client, 7) == [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER]


@pytest.mark.parametrize(("held", "accepted"), [([2], [2, 3]), ([2, 3], [2, 3, 4]), ([2, 3, 4, 5], [6, 7])])
async def test_a_producer_that_drops_its_oversized_batch_needs_at_most_one_retry(node, client, held, accepted):
    await send_oversized(node, client, 2)
    assert await codes_of(client, *held) == [ErrorCode.NOT_ENOUGH_REPLICAS] * len(held)
    assert await codes_of(client, *accepted) == [ErrorCode.NONE] * len(accepted)


async def test_nothing_waits_for_a_single_oversized_record_or_in_a_new_epoch(node, client):
    await send_oversized(node, client, 1)
    assert await codes_of(client, 1) == [ErrorCode.NONE]
    records = batch(*[b"x" * 1000] * 2, producer_id=PRODUCER_ID, producer_epoch=0, base_sequence=2)
    assert (await produce(client, "t", records, acks=1)).error_code == ErrorCode.MESSAGE_TOO_LARGE
    assert await codes_of(client, 4) == [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER], "the log knows the producer"
    assert await codes_of(client, 0, epoch=1) == [ErrorCode.NONE]
