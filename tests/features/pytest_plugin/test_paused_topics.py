"""The waits for a group, and the lag checks, with a consumer that pauses one of its topics."""

from contextlib import closing, contextmanager

import pytest
from confluent_kafka import Consumer, TopicPartition

from barnabas.testing import Broker
from client.addresses import parse_addresses
from client.client import Client
from client.time_lag import ask_backlog_report
from tests.support.kafka_commands import Commands
from tests.support.waiting import DEADLINE_S, wait_until

CHANGELOG = "changelog__job--orders--default"
COMPACTED = {"cleanup.policy": "compact"}


@contextmanager
def pausing(broker, paused, group="job"):
    """Yields the poll function of a consumer that reads and commits `orders`, and its values."""
    settings = {"bootstrap.servers": broker.bootstrap_servers, "group.id": group, "client.id": group}
    settings |= {"auto.offset.reset": "earliest", "enable.auto.commit": False, "heartbeat.interval.ms": 100}
    values = []

    def assign(consumer, partitions):
        consumer.assign(partitions)
        consumer.pause([each for each in partitions if each.topic == paused])

    def poll():
        record = consumer.poll(0.02)
        if record is not None and not record.error() and record.topic() == "orders":
            values.append(record.value())
            consumer.commit(record)

    with closing(Consumer(settings | {"fetch.wait.max.ms": 20})) as consumer:
        consumer.subscribe(["orders", paused], on_assign=assign)
        yield poll, values, consumer


@pytest.mark.parametrize(("paused", "options"), [(CHANGELOG, {}), ("retries", {"topics": ["orders"]})])
def test_each_call_returns_and_leaves_the_paused_topic_alone(shop, paused, options):
    shop.create_topic(paused, 3, config=COMPACTED)
    shop.produce(paused, "state", key="key")
    shop.produce("orders", "one")
    with pausing(shop, paused) as (poll, values, _):
        waiting = {"timeout": DEADLINE_S, "meanwhile": poll}
        shop.wait_until_consumed("orders", "job", **waiting)
        for call in (shop.wait_until_reading, shop.rebalance, shop.expire, shop.redeliver):
            call("job", **options, **waiting)
        shop.wait_until_consumed("orders", "job", **waiting)
    assert values == [b"one", b"one"]
    assert {topic for topic, _ in shop.committed("job")} == {"orders"}


@pytest.mark.parametrize(
    ("paused", "config", "has_commit"),
    [(CHANGELOG, {}, False), (CHANGELOG, COMPACTED, True), ("changelog__other--orders--default", COMPACTED, False)],
)
def test_any_other_paused_topic_times_out_with_the_remedy(shop, paused, config, has_commit):
    shop.create_topic(paused, config=config)
    with pausing(shop, paused) as (poll, _, consumer):
        shop.wait_until_reading("job", topics=["orders"], timeout=DEADLINE_S, meanwhile=poll)
        if has_commit:
            consumer.commit(offsets=[TopicPartition(paused, 0, 0)], asynchronous=False)
        with pytest.raises(TimeoutError, match=f"has not fetched {paused}-0 .* topics="):
            shop.wait_until_reading("job", timeout=0)
        with pytest.raises(TimeoutError, match="does not subscribe to topic ordrs"):
            shop.wait_until_reading("job", topics=["ordrs"], timeout=0)


def test_topics_must_be_a_list_of_names(shop):
    with pytest.raises(TypeError, match="topics takes"):
        shop.rebalance("job", topics="orders")
    with pytest.raises(ValueError, match="one or more topics"):
        shop.rebalance("job", topics=[])


def test_the_lag_checks_skip_only_a_groups_own_changelog():
    """The group `audit` pauses the changelog of `job`, for which it is reported."""
    with Broker({"barnabas.lag.sample.interval.ms": "100"}) as broker:
        broker.create_topic("orders")
        broker.create_topic(CHANGELOG, config=COMPACTED)
        broker.produce("orders", "one")
        with (
            pausing(broker, CHANGELOG) as (poll_job, _, _),
            pausing(broker, CHANGELOG, "audit") as (poll_audit, _, _),
            Client(parse_addresses(broker.bootstrap_servers)) as client,
        ):
            for group, poll in (("job", poll_job), ("audit", poll_audit)):
                broker.wait_until_consumed("orders", group, timeout=DEADLINE_S, meanwhile=poll)
                broker.configure_group(group, {"barnabas.lag.stuck.ms": "1000"})

            def find_reported():
                broker.produce(CHANGELOG, "state", key="key")
                backlogs = ask_backlog_report(client, 1).value
                return {each.group: each.topic for each in backlogs if each.topic}

            assert wait_until(find_reported) == {"audit": CHANGELOG}
            commands = Commands(broker.bootstrap_servers)
            for line in ("group list --json", "group describe audit job --json"):
                rows = commands.rows(line)
                assert [each["lag_is_whole"] for each in rows] == [False, True]
                assert [each["progress"] for each in rows] == ["unknown", "keeping up"]
            assert "It has no lag in orders." in commands.text("explain group job --table")
