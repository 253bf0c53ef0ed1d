"""Records that a share group gives up on are written to its dead letter topic."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from broker.coordinator.share_state.values import StateBatch
from broker.replication.leader.internal_producer import InternalProducer
from broker.sharing import original_records
from broker.sharing.dead_letters import TOO_LARGE
from broker.sharing.in_flight import ACCEPT, REJECT, RELEASE
from broker.sharing.original_records import GONE
from config.dead_letters import HEADERS_MISSING, VALUE_MISSING
from config.definition import ConfigError
from protocol.errors import ApiError, ErrorCode
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.waiting import until
from tests.support.wire import WireClient
from tests.unit.broker.mini_cluster import MiniCluster
from tests.unit.broker.mini_node import MiniNode, batch, connected, mini_node, produce
from tests.unit.broker.sharing.members import KNOWN, PROPERTIES, initialize, key_of, member_of, setting

ENABLED = {"errors.deadletterqueue.group.enable": "true"}
NAMED = setting("errors.deadletterqueue.topic.name", "dlq.t")
COPIED = setting("errors.deadletterqueue.copy.record.enable", "true")


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[MiniNode]:
    creating = {"errors.deadletterqueue.auto.create.topics.enable": "true"}
    async with mini_node(tmp_path, PROPERTIES | creating, known=[*KNOWN, NAMED]) as running:
        await running.create_topic("t")
        await initialize(running)
        yield running


def letters(node: MiniNode) -> list[Record]:
    log = node.replicas.replica("dlq.t", 0).log
    data = log.read(0, 1 << 24, max_offset=log.log_end_offset).read()
    return [record for each in iter_batches(data) for record in each.records()]


async def finished(node: MiniNode, end_offset: int) -> None:
    await until(lambda: [view.start_offset for view in node.services.sharing.views()] == [end_offset])


async def test_headers_name_the_record_and_the_cause(node: MiniNode, client: WireClient) -> None:
    await node.publish(setting("share.delivery.count.limit", "2"))
    await produce(client, "t", batch(b"a", b"b", b"c"))
    async with member_of(node, "a") as member:
        await member.fetch()
        assert await member.acquire((0, 0, ACCEPT), (1, 1, REJECT), (2, 2, RELEASE)) == [(2, 2, 2)]
        await member.acknowledge((2, 2, RELEASE))
        await finished(node, 3)
    rejected, exhausted = letters(node)
    assert (rejected.key, rejected.value) == (None, None)
    assert rejected.headers == [
        ("__dlq.errors.topic", b"t"),
        ("__dlq.errors.partition", b"0"),
        ("__dlq.errors.offset", b"1"),
        ("__dlq.errors.group", b"workers"),
        ("__dlq.errors.delivery.count", b"1"),
        ("__dlq.errors.message", b"Offset rejected by client."),
    ]
    assert [value for _, value in exhausted.headers[4:]] == [b"2", b"Offset delivery count exceeded the threshold."]


async def test_copies_fit_the_topic(node: MiniNode, client: WireClient) -> None:
    await node.publish(COPIED)
    await node.create_topic("dlq.t", configs=ENABLED | {"max.message.bytes": "1000"})
    values = [b"a" * 400, b"b" * 400, b"c" * 900, b"d"]
    await produce(client, "t", batch(*values, compression=1))
    async with member_of(node, "a") as member:
        await member.fetch()
        await member.acknowledge((0, 3, REJECT))
        await finished(node, 4)
    assert [each.value for each in letters(node)] == [*values[:2], None, b"d"]
    assert [dict(each.headers).get(VALUE_MISSING) for each in letters(node)] == [None, None, TOO_LARGE.encode(), None]
    assert node.services.sharing.counters.dead_letters_without_value == 1


async def test_a_copy_keeps_the_headers_that_fit(node: MiniNode, client: WireClient) -> None:
    await node.publish(COPIED)
    await node.create_topic("dlq.t", configs=ENABLED | {"max.message.bytes": "1000"})
    small, large = [("type", b"refund"), ("type", None)], [("trace", bytes(900))]
    stale = [("__dlq.errors.topic", b"earlier"), (VALUE_MISSING, b"earlier")]
    contents = [(b"a", [*small, *stale]), (b"b", large), (bytes(900), small), (bytes(900), large)]
    records = [Record(offset, 0, b"key", value, headers) for offset, (value, headers) in enumerate(contents)]
    await produce(client, "t", build_batch(records))
    async with member_of(node, "a") as member:
        await member.fetch()
        await member.acknowledge((0, 3, REJECT))
        await finished(node, 4)
    found = letters(node)
    assert [each.value for each in found] == [b"a", b"b", None, None]
    assert found[0].headers[:3] == found[2].headers[:3] == [*small, ("__dlq.errors.topic", b"t")]
    missing = [[name for name, _ in each.headers if name.endswith(".missing")] for each in found]
    assert missing == [[], [HEADERS_MISSING], [VALUE_MISSING], [HEADERS_MISSING, VALUE_MISSING]]


async def test_a_letter_says_that_its_record_is_gone(node: MiniNode, client: WireClient) -> None:
    await node.publish(COPIED)
    await produce(client, "t", batch(b"a"))
    async with member_of(node, "a") as member:
        await member.fetch()
        node.replicas.replica("t", 0).delete_records(1)
        await member.acknowledge((0, 0, REJECT))
        await finished(node, 1)
    assert [(each.value, each.headers[-1]) for each in letters(node)] == [(None, (VALUE_MISSING, GONE.encode()))]
    assert node.services.sharing.counters.dead_letters_without_value == 1


async def test_a_letter_that_is_refused_costs_no_other(
    node: MiniNode, client: WireClient, caplog: pytest.LogCaptureFixture
) -> None:
    await node.publish(COPIED)
    await node.create_topic("dlq.t", configs=ENABLED | {"cleanup.policy": "compact"})
    keys = [None if offset in (2, 120) else b"%d" % offset for offset in range(250)]
    await produce(
        client, "t", build_batch([Record(at, node.clock.wall_ms(), key, b"v") for at, key in enumerate(keys)])
    )
    async with member_of(node, "a") as member:
        await member.fetch()
        await member.acknowledge((0, 249, REJECT))
        await finished(node, 250)
    assert [each.key for each in letters(node)] == [key for key in keys if key]
    assert node.services.sharing.counters.dead_letters_failed == 2 and "1 from offset 2 on" in caplog.text


async def test_a_letter_waits_while_the_clock_of_its_leader_is_behind(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    refusals, write = [ApiError(ErrorCode.INVALID_TIMESTAMP)], InternalProducer.produce

    async def refuse_once(*arguments):
        if refusals:
            raise refusals.pop()
        await write(*arguments)

    monkeypatch.setattr(InternalProducer, "produce", refuse_once)
    await produce(client, "t", batch(b"a"))
    async with member_of(node, "a") as member:
        await member.fetch()
        await member.acknowledge((0, 0, REJECT))
        await finished(node, 1)
    assert len(letters(node)) == 1 and not (refusals or node.services.sharing.counters.dead_letters_failed)


async def test_a_batch_is_decoded_once_for_all_its_letters(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(original_records, "_decode_batch", decode := Mock(wraps=original_records._decode_batch))
    await node.publish(COPIED)
    for name in (b"a", b"b"):
        await produce(client, "t", batch(*[name] * 5))
    async with member_of(node, "a") as member:
        await member.fetch()
        for count, offset in enumerate([4, 9, 3, 8, 2, 7, 1, 6, 0, 5], 1):
            await member.acknowledge((offset, offset, REJECT))
            await until(lambda count=count: node.services.sharing.counters.dead_letters == count)
    assert [each.value for each in letters(node)] == [b"a", b"b"] * 5
    assert decode.call_count == 2


@pytest.mark.parametrize(("name", "configs", "cause"), [("dlq.t", {}, "group.enable"), ("other", ENABLED, "prefix")])
async def test_a_topic_that_is_not_allowed_gets_nothing(
    node: MiniNode, client: WireClient, caplog: pytest.LogCaptureFixture, name: str, configs: dict[str, str], cause: str
) -> None:
    await node.publish(setting("errors.deadletterqueue.topic.name", name))
    await node.create_topic(name, configs=configs)
    await produce(client, "t", batch(b"a"))
    async with member_of(node, "a") as member:
        await member.fetch()
        await member.acknowledge((0, 0, REJECT))
        await finished(node, 1)
    assert node.replicas.replica(name, 0).log.log_end_offset == 0
    assert node.services.sharing.counters.dead_letters_failed == 1 and cause in caplog.text


async def test_a_new_leader_continues_with_pending_dead_letters(node: MiniNode, client: WireClient) -> None:
    await produce(client, "t", batch(b"a", b"b"))
    await node.services.share_persister.write(key_of(node), 1, 0, 0, 0, [StateBatch(0, 0, 3, 1)])
    async with member_of(node, "a") as member:
        assert await member.acquire() == [(1, 1, 1)]
        await finished(node, 1)
    assert len(letters(node)) == 1


async def test_dead_letters_wait_for_a_leader_on_another_broker(tmp_path: Path) -> None:
    cluster = MiniCluster(tmp_path, PROPERTIES)
    await cluster.start(2, {})
    try:
        node = cluster.nodes[1]
        await cluster.publish(*KNOWN, NAMED, COPIED)
        for name in ("t", "__share_group_state"):
            await cluster.create_topic(name, replicas=(1,))
        await cluster.create_topic("dlq.t", replicas=(2,), leader=-1, configs=ENABLED)
        await initialize(node)
        context = node.services.sharing.context
        context.endpoint_of = looked_up = Mock(wraps=context.endpoint_of)
        async with connected(node) as client, member_of(node, "a") as member:
            await produce(client, "t", batch(b"a"))
            await member.fetch()
            await member.acknowledge((0, 0, REJECT))
            await until(lambda: looked_up.called)
            await cluster.change("dlq.t", leader=2)
            await finished(node, 1)
        assert [each.value for each in letters(cluster.nodes[2])] == [b"a"]
    finally:
        await cluster.stop()


async def test_an_internal_topic_cannot_be_named(node: MiniNode) -> None:
    with pytest.raises(ConfigError, match="must not begin with __"):
        node.dynamic_config.layers.check_group({"errors.deadletterqueue.topic.name": "__consumer_offsets"})
