"""The calls that wait for a running group or disturb it, with each Python library."""

import asyncio
import re
from contextlib import ExitStack, closing, suppress
from functools import partial

import pytest
from aiokafka import AIOKafkaConsumer
from aiokafka.errors import CommitFailedError
from confluent_kafka import TopicPartition

from barnabas.testing import Broker, BrokerError, Cluster, clock
from client.addresses import parse_addresses
from client.client import Client
from tests.features.pytest_plugin.offsets import commit
from tests.support.python_consumers import (
    LIBRARIES,
    Aiokafka,
    Confluent,
    ConsumerProtocol,
    Cooperative,
    Queue,
    polled_in_thread,
)
from tests.support.streams_member import StreamsMember
from tests.support.waiting import DEADLINE_S, wait_until

KINDS = [*LIBRARIES, Queue]
LONG = {"timeout": DEADLINE_S}


def start(kind, broker, group="billing", **options):
    return kind(broker.bootstrap_servers, group, ["orders"], **options)


def deliver(broker, name, **waiting):
    """Writes a record to each partition, waits until the group has committed them, and returns their values."""
    values = [broker.produce("orders", f"{name} {index}", partition=index).value for index in range(3)]
    broker.wait_until_consumed("orders", "billing", **LONG, **waiting)
    return values


def go_through_all_calls(broker, kind, consumers, **waiting):
    def take():
        values = sorted(value for each in consumers for value in each.values)
        for each in consumers:
            each.values.clear()
        return values

    def count_revoked():
        return sum(each.revoked for each in consumers)

    broker.wait_until_reading("billing", members=len(consumers), **LONG, **waiting)
    first = deliver(broker, "first", **waiting)
    assert take() == first, "`latest` skips the earlier records, and none of these"

    revoked = count_revoked()
    broker.rebalance("billing", **LONG, **waiting)
    assert count_revoked() - revoked == (0 if kind in (Cooperative, ConsumerProtocol, Queue) else 3)

    revoked = count_revoked()
    broker.expire("billing", **LONG, **waiting)
    assert kind is Queue or count_revoked() - revoked >= 3
    second = deliver(broker, "second", **waiting)
    assert take() == second

    broker.redeliver("billing", **LONG, **waiting)
    broker.wait_until_consumed("orders", "billing", **LONG, **waiting)
    # Members that return one by one cause further rebalances, which may repeat records again.
    assert (take() if len(consumers) == 1 else sorted(set(take()))) == first + second


@pytest.mark.parametrize("kind", KINDS)
def test_each_call_with_a_consumer_that_the_test_polls(shop, kind):
    shop.produce("orders", "before")
    with closing(start(kind, shop)) as consumer:
        go_through_all_calls(shop, kind, [consumer], meanwhile=consumer.poll)


@pytest.mark.long
@pytest.mark.parametrize("kind", [Confluent, ConsumerProtocol])
def test_each_call_with_a_static_member(shop, kind, monkeypatch):
    monkeypatch.setattr(kind, "settings", {**kind.settings, "group.instance.id": "first"})
    with closing(start(kind, shop)) as consumer:
        go_through_all_calls(shop, kind, [consumer], meanwhile=consumer.poll)


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS)
def test_each_call_with_three_members(shop, kind):
    with ExitStack() as stack:
        go_through_all_calls(shop, kind, [stack.enter_context(polled_in_thread(start(kind, shop))) for _ in range(3)])


@pytest.mark.parametrize(
    "kind",
    [pytest.param(kind, marks=pytest.mark.extended if kind is Confluent else pytest.mark.long) for kind in KINDS],
)
def test_each_call_in_a_cluster(kind):
    with Cluster(3, {"offsets.topic.num.partitions": 3}) as cluster:
        cluster.create_topic("orders", 3)
        cluster.produce("orders", "before")
        with polled_in_thread(start(kind, cluster)) as consumer:
            go_through_all_calls(cluster, kind, [consumer])
            fault = cluster.fail("ShareFetch" if kind is Queue else "Fetch", "NOT_LEADER_OR_FOLLOWER")
            fault.wait(**LONG)


@pytest.mark.parametrize("kind", [Confluent, *(pytest.param(each, marks=pytest.mark.extended) for each in KINDS[1:])])
def test_commits_of_expired_members_are_refused_and_their_records_come_again(shop, kind):
    with closing(start(kind, shop)) as consumer:
        shop.wait_until_reading("billing", meanwhile=consumer.poll, **LONG)
        deliver(shop, "first", meanwhile=consumer.poll)
        shop.produce("orders", "open")
        wait_until(consumer.read)
        shop.expire("billing", wait=False)
        consumer.commit()
        assert (consumer.refused_commits, shop.lag("billing")["orders", 0]) == (1, 1)
        shop.wait_until_consumed("orders", "billing", meanwhile=consumer.poll, **LONG)
        assert consumer.values.count(b"open") == 2


@pytest.mark.parametrize(
    "kind", [each if each is Aiokafka else pytest.param(each, marks=pytest.mark.long) for each in LIBRARIES]
)
def test_an_automatic_commit_does_not_undo_a_redelivery(shop, kind):
    with polled_in_thread(start(kind, shop, auto_commit=True)) as consumer:
        shop.wait_until_reading("billing", **LONG)
        values = deliver(shop, "first")
        shop.redeliver("billing", **LONG)
        shop.wait_until_consumed("orders", "billing", **LONG)
        assert sorted(consumer.values) == sorted(values * 2)


def test_an_expired_member_cannot_commit_over_a_new_connection(shop):
    with polled_in_thread(start(Aiokafka, shop, auto_commit=True)) as consumer:
        shop.wait_until_reading("billing", **LONG)
        values = deliver(shop, "first")
        shop.disconnect("Heartbeat", group="billing").wait(**LONG)
        shop.delay("Heartbeat", 0, group="billing").wait(**LONG)
        shop.redeliver("billing", **LONG)
        shop.wait_until_consumed("orders", "billing", **LONG)
        assert sorted(consumer.values) == sorted(values * 2)


def test_a_stopped_member_does_not_read_and_after_its_expiry_a_tool_can_commit(shop, monkeypatch):
    monkeypatch.setattr(Confluent, "settings", {"group.instance.id": "first"})  # It stays in the group.
    with polled_in_thread(start(Confluent, shop)):
        shop.wait_until_reading("billing", **LONG)
    with pytest.raises(TimeoutError, match=r"has not fetched orders-0.*expire"):
        shop.wait_until_reading("billing", timeout=0)
    shop.expire("billing", wait=False)
    commit(shop.bootstrap_servers, 0)
    assert shop.committed("billing") == {("orders", 0): 0}


def test_a_tool_can_commit_once_an_expired_member_with_its_client_id_has_closed(shop):
    with closing(start(Confluent, shop)) as consumer:
        shop.wait_until_reading("billing", meanwhile=consumer.poll, **LONG)
        shop.produce("orders", "open")
        wait_until(consumer.read)
        shop.expire("billing", wait=False)
        consumer.commit()
        assert consumer.refused_commits == 1
    commit(shop.bootstrap_servers, 0)
    assert shop.committed("billing") == {("orders", 0): 0}


@pytest.mark.parametrize("kind", [ConsumerProtocol, Queue])
def test_a_redelivery_skips_no_record(shop, kind):
    with closing(start(kind, shop)) as consumer:
        waiting = {"meanwhile": consumer.poll, **LONG}
        shop.wait_until_reading("billing", **waiting)
        for values in ("abc", "def"):  # Without a commit, and with one.
            records = [shop.produce("orders", value) for value in values]
            shop.redeliver("billing", since=records[-1], **waiting)
            shop.wait_until_consumed("orders", "billing", **waiting)
        assert set(consumer.values) == {value.encode() for value in "abcdef"}


def test_a_member_may_have_fetched_before_it_joined(shop):
    """So has an application that outlives a test, or one that loads its state with `assign()`."""
    shop.produce("orders", "state")
    with closing(start(Confluent, shop)) as consumer:
        waiting = {"meanwhile": consumer.poll, **LONG}
        consumer.client.unsubscribe()
        consumer.client.assign([TopicPartition("orders", index, 0) for index in range(3)])
        wait_until(lambda: consumer.poll() or consumer.values)
        consumer.client.unassign()
        consumer.client.subscribe(["orders"])
        shop.wait_until_reading("billing", **waiting)
        values = deliver(shop, "first", meanwhile=consumer.poll)
        shop.redeliver("billing", **waiting)
        shop.wait_until_consumed("orders", "billing", **waiting)
        assert sorted(consumer.values) == sorted([b"state", *values * 2])


def test_a_redelivery_after_a_replay_repeats_all_that_the_group_has_read(shop):
    for value in "abc":
        shop.produce("orders", value)
    commit(shop.bootstrap_servers, 2)
    with polled_in_thread(start(Confluent, shop)):
        shop.wait_until_consumed("orders", "billing", **LONG)
    commit(shop.bootstrap_servers, 0)
    with polled_in_thread(start(Confluent, shop)) as consumer:
        shop.wait_until_consumed("orders", "billing", **LONG)
        shop.redeliver("billing", **LONG)
        shop.wait_until_consumed("orders", "billing", **LONG)
        assert b"".join(consumer.values) == b"abcabc"


def test_a_reader_with_another_client_id_does_not_move_the_start_of_a_redelivery(shop):
    shop.produce("orders", "before")
    commit(shop.bootstrap_servers, 0, "check")
    with polled_in_thread(start(Confluent, shop)) as consumer:
        shop.wait_until_reading("billing", **LONG)
        values = deliver(shop, "first")
        with polled_in_thread(start(Confluent, shop, "check", client_id="own")) as checker:
            wait_until(lambda: b"before" in checker.values)
        shop.redeliver("billing", **LONG)
        shop.wait_until_consumed("orders", "billing", **LONG)
        assert sorted(consumer.values) == sorted(values * 2)


def test_a_group_reads_once_it_has_all_existing_topics_of_its_subscription(shop):
    with polled_in_thread(ConsumerProtocol(shop.bootstrap_servers, "billing", ["^ord.*", "retries"])):
        shop.wait_until_reading("billing", **LONG)
        shop.create_topic("mail")
        shop.wait_until_reading("billing", timeout=0)
        shop.create_topic("orders2")
        with pytest.raises(TimeoutError, match="group billing"):
            shop.wait_until_reading("billing", timeout=0)


def test_the_forms_for_coroutines(shop):
    async def run():
        settings = {"heartbeat_interval_ms": 100, "fetch_max_wait_ms": 50}
        values = []
        async with AIOKafkaConsumer(
            "orders", bootstrap_servers=shop.bootstrap_servers, group_id="billing", **settings
        ) as consumer:

            async def poll():
                for some in (await consumer.getmany(timeout_ms=20)).values():
                    values.extend(each.value for each in some)
                    with suppress(CommitFailedError):
                        await consumer.commit()

            waiting = {"meanwhile": poll, **LONG}
            await shop.wait_until_reading_async("billing", **waiting)
            records = [shop.produce("orders", value) for value in "abc"]
            await shop.wait_until_consumed_async("orders", "billing", **waiting)
            await shop.rebalance_async("billing", **waiting)
            await shop.expire_async("billing", **waiting)
            await shop.redeliver_async("billing", since=records[1], **waiting)
            await shop.wait_until_consumed_async("orders", "billing", **waiting)
            await shop.delay("Heartbeat", 0, group="billing").wait_async(2, **waiting)
            with pytest.raises(RuntimeError, match="redeliver_async"):
                shop.redeliver("billing")
        return values

    # The member may load its offsets just after the redelivery has expired it, and then again when it has rejoined.
    assert re.fullmatch(b"abc(bc?)?bc", b"".join(asyncio.run(run())))


def test_a_timeout_says_what_is_missing(shop):
    with closing(start(Confluent, shop)) as consumer:
        fault = shop.fail("Fetch", "NOT_LEADER_OR_FOLLOWER", topic="orders", partition=1, times=None)

        def problem(group="billing", **options):
            consumer.poll()
            with pytest.raises(TimeoutError) as raised:
                shop.wait_until_reading(group, timeout=0, **options)
            return str(raised.value)

        wait_until(lambda: "client rdkafka of group billing has not fetched orders-1 after 0 s" in problem())
        assert "group billing has 1 of 2 member(s)" in problem(members=2)
        assert fault.hits
        for call in (shop.wait_until_reading, shop.rebalance, shop.expire, shop.redeliver):
            with pytest.raises(TimeoutError, match=r"no group biling \(did you mean billing\?\).* meanwhile="):
                call("biling", timeout=0)
    with closing(ConsumerProtocol(shop.bootstrap_servers, "audit", ["ordrs"])) as consumer:
        wait_until(lambda: "there is no topic ordrs (did you mean orders?)" in problem("audit"))


def test_two_groups_need_different_client_ids(shop):
    with polled_in_thread(start(Confluent, shop)), polled_in_thread(start(Confluent, shop, "audit", client_id="own")):
        for group in ("billing", "audit"):
            shop.wait_until_reading(group, **LONG)
        with polled_in_thread(start(Confluent, shop, "mail")):
            for call in (partial(shop.wait_until_reading, "mail"), partial(shop.redeliver, "billing")):
                with pytest.raises(BrokerError, match="both read topic orders with the client id rdkafka"):
                    call(**LONG)


def test_a_redelivery_never_passes_silently(shop, monkeypatch):
    with closing(start(ConsumerProtocol, shop)) as consumer:
        has_skipped = []

        def continue_at_own_positions(client, partitions):
            for each in partitions if consumer.values else ():
                each.offset = 1
                has_skipped.append(each)
            client.incremental_assign(partitions)

        def poll_until_back_and_let_time_pass():
            wait_until(lambda: consumer.poll() or has_skipped)
            shop.wait_until_reading("billing", **waiting)
            monkeypatch.setattr(clock, "monotonic", lambda real=clock.monotonic: real() + DEADLINE_S)

        consumer.client.subscribe(["orders"], on_assign=continue_at_own_positions)
        waiting = {"meanwhile": consumer.poll, **LONG}
        shop.wait_until_reading("billing", **waiting)
        with pytest.raises(BrokerError, match="group billing has read no records"):
            shop.redeliver("billing", **waiting)
        with pytest.raises(BrokerError, match="does not read mail-0"):
            shop.redeliver("billing", since=shop.produce("mail", "x"), **waiting)
        deliver(shop, "first", meanwhile=consumer.poll)
        with pytest.raises(TimeoutError, match=r"has not fetched offset 0 of orders-., .* again"):
            shop.redeliver("billing", meanwhile=poll_until_back_and_let_time_pass, **LONG)


def test_a_redelivery_begins_where_the_group_began_and_not_where_another_client_did(shop):
    for value in "abc":
        shop.produce("orders", value)
    for group, offset, expected in (("earlier", 0, b"abcabc"), ("billing", 2, b"cc")):
        commit(shop.bootstrap_servers, offset, group)
        with polled_in_thread(start(Confluent, shop, group)) as consumer:
            shop.wait_until_consumed("orders", group, **LONG)
            shop.redeliver(group, **LONG)
            shop.wait_until_consumed("orders", group, **LONG)
            assert b"".join(consumer.values) == expected


@pytest.mark.extended
def test_after_a_restart_a_redelivery_begins_at_the_start():
    with Broker() as shop, polled_in_thread(start(ConsumerProtocol, shop)) as consumer:
        shop.create_topic("orders", 3)
        shop.wait_until_reading("billing", **LONG)
        values = deliver(shop, "first")
        shop.kill()
        shop.start()
        shop.redeliver("billing", **LONG)
        shop.wait_until_consumed("orders", "billing", **LONG)
        assert sorted(consumer.values) == sorted(values * 2)


def test_a_streams_group_rebalances_and_expires(shop):
    with Client(parse_addresses(shop.bootstrap_servers)) as client:
        member = StreamsMember(client, "totals", "first", "orders")
        member.take(3)
        shop.rebalance("totals", wait=False, **LONG)
        with pytest.raises(TimeoutError, match="group totals is still rebalancing"):
            shop.wait_until_reading("totals", timeout=0)
        shop.expire("totals", wait=False, **LONG)
        with pytest.raises(TimeoutError, match=r"group totals has 0 of 1 member\(s\)"):
            shop.wait_until_reading("totals", timeout=0)
