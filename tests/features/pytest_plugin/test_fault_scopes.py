"""Faults for one topic, partition or group, their handles, and the counts in a failed test's report."""

import asyncio
from contextlib import closing

import pytest
from aiokafka import AIOKafkaProducer
from aiokafka.errors import KafkaError as AiokafkaError
from confluent_kafka import Producer
from kafka import KafkaProducer

from barnabas.test_node.fault_scope import _LEVELS
from barnabas.testing import BrokerError, helpers
from barnabas.testing.queries import Queries
from broker.api.api import ListenerKind, served_on
from protocol import apis
from protocol.apis import APIS, request_class, response_class
from protocol.compiler import resolve
from protocol.errors import ErrorCode
from protocol.messages.delete_topics import DeleteTopicsRequest
from protocol.messages.find_coordinator import FindCoordinatorRequest
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.offset_fetch import OffsetFetchRequest
from protocol.schema import Message
from tests.features.pytest_plugin.offsets import commit
from tests.support import wire
from tests.support.python_consumers import LIBRARIES, Queue
from tests.support.waiting import DEADLINE_S, wait_until

PLACES = [("orders", 0), ("orders", 1), ("mail", 1)]


def send_with_confluent(servers):
    producer, has_failed = Producer({"bootstrap.servers": servers}), {}
    for place in PLACES:
        producer.produce(
            place[0], b"x", partition=place[1], on_delivery=lambda error, _, at=place: has_failed.update({at: error})
        )
    producer.flush(DEADLINE_S)
    return [has_failed[place] is not None for place in PLACES]


def send_with_kafka_python(servers):
    with closing(KafkaProducer(bootstrap_servers=servers, linger_ms=10_000, enable_idempotence=False)) as producer:
        sent = [producer.send(topic, b"x", partition=partition) for topic, partition in PLACES]
        producer.flush()
        return [each.failed() for each in sent]


def send_with_aiokafka(servers):
    async def send():
        async with AIOKafkaProducer(bootstrap_servers=servers) as producer:
            sent = [await producer.send(topic, b"x", partition=partition) for topic, partition in PLACES]
            return [isinstance(each, AiokafkaError) for each in await asyncio.gather(*sent, return_exceptions=True)]

    return asyncio.run(send())


@pytest.mark.parametrize("send", [send_with_confluent, send_with_kafka_python, send_with_aiokafka])
def test_only_the_matching_partition_refuses_a_write(shop, send):
    shop.create_topic("mail", 2)
    fault = shop.fail("Produce", "POLICY_VIOLATION", topic="orders", partition=1)
    assert send(shop.bootstrap_servers) == [False, True, False]
    stored = [(each.topic, each.partition) for each in shop.records("orders") + shop.records("mail")]
    assert (stored, fault.hits) == ([("orders", 0), ("mail", 1)], 1)


@pytest.mark.parametrize("kind", LIBRARIES)
def test_a_consumer_reads_the_other_partitions_and_then_catches_up(shop, kind):
    with closing(kind(shop.bootstrap_servers, "billing", ["orders"])) as consumer:
        waiting = {"meanwhile": consumer.poll, "timeout": DEADLINE_S}
        shop.wait_until_reading("billing", **waiting)
        other_group = shop.fail("OffsetCommit", "OFFSET_METADATA_TOO_LARGE", group="audit")
        fault = shop.fail("Fetch", "NOT_LEADER_OR_FOLLOWER", topic="orders", partition=1, times=None)
        fault.wait(**waiting)
        shop.produce("orders", "held", partition=1)
        shop.produce("orders", "free", partition=2)
        wait_until(lambda: consumer.poll() or consumer.values)
        assert consumer.values == [b"free"]
        shop.clear_faults()
        shop.wait_until_consumed("orders", "billing", **waiting)
        assert (consumer.values, other_group.hits) == ([b"free", b"held"], 0)

        shop.fail("OffsetCommit", "OFFSET_METADATA_TOO_LARGE", group="billing")
        shop.produce("orders", "last")
        wait_until(lambda: consumer.poll() or consumer.refused_commits)
        assert shop.lag("billing")["orders", 0] == 1


def test_a_queue_takes_a_fault_for_its_group(shop):
    with closing(Queue(shop.bootstrap_servers, "workers", ["orders"])) as consumer:
        other, own = (shop.disconnect("ShareFetch", group=group) for group in ("others", "workers"))
        own.wait(meanwhile=consumer.poll, timeout=DEADLINE_S)
        assert (other.hits, own.hits) == (0, 1)


def test_a_queue_refuses_the_acknowledgements_of_one_partition(shop):
    with closing(Queue(shop.bootstrap_servers, "workers", ["orders"])) as consumer:
        shop.wait_until_reading("workers", meanwhile=consumer.poll, timeout=DEADLINE_S)
        shop.fail("ShareAcknowledge", "INVALID_RECORD_STATE", topic="orders", partition=1)
        for partition in (0, 1):
            shop.produce("orders", "x", partition=partition)
            wait_until(consumer.read)
            consumer.commit()
            assert consumer.refused_commits == shop.lag("workers")["orders", partition] == partition


@pytest.mark.parametrize(
    ("message", "version", "scope"),
    [
        (OffsetFetchRequest(group_id="billing"), 5, {"group": "billing"}),
        (FindCoordinatorRequest(key="billing"), 2, {"group": "billing"}),
        (DeleteTopicsRequest(topic_names=["orders"]), 4, {"topic": "orders"}),
    ],
)
def test_old_versions_have_other_layouts(shop, message, version, scope):
    key = wire.api_key(message)
    other, own = (shop.fail(key, "POLICY_VIOLATION", **each) for each in (dict.fromkeys(scope, "other"), scope))
    response = wire.ask(shop.bootstrap_servers, message, version, response_class(key))
    [result] = getattr(response, "responses", [response])
    assert (result.error_code, other.hits, own.hits) == (ErrorCode.POLICY_VIOLATION, 0, 1)


NAMES = {"group": ["billing", "audit"], "topic": ["orders", "mail"], "partition": [1, 0]}
NAME_FIELDS = {"group_id", "key", "name", "topic", "partition_index", "partition", "index"}


def build_tree(message, levels, version, topic_ids):
    """Gives a request two items on each level."""
    level, *inner = levels
    element = next(each.element for each in resolve(type(message)) if each.name == level.request_field)
    items = list(NAMES[level.kind])
    if isinstance(element, type) and issubclass(element, Message):
        present = {each.name for each in resolve(element) if each.field.is_present(version)}
        names = [dict.fromkeys(present & NAME_FIELDS, name) or {"topic_id": topic_ids[name]} for name in items]
        items = [build_tree(element(**each), inner, version, topic_ids) if inner else element(**each) for each in names]
    setattr(message, level.request_field, items)
    return message


def list_errors(message, levels):
    if not levels:
        return [message.error_code]
    return [code for item in getattr(message, levels[0].response_field) for code in list_errors(item, levels[1:])]


@pytest.mark.parametrize("key", sorted(_LEVELS.keys() - {apis.SHARE_ACKNOWLEDGE}), ids=lambda key: APIS[key].name)
def test_one_item_of_a_request_fails_and_the_others_get_their_own_results(shop, key):
    at, levels, version = shop.bootstrap_servers, _LEVELS[key], served_on(ListenerKind.BROKER)[key].highest_version
    shop.create_topic("mail", 2)
    commit(at, 0)
    topic_ids = {each.name: each.topic_id for each in wire.ask(at, MetadataRequest(None), 12, MetadataResponse).topics}
    request = build_tree(request_class(key)(), levels, version, topic_ids)
    for name, value in (("acks", 1), ("timeout_ms", int(DEADLINE_S * 1000)), ("group_id", "billing")):
        if hasattr(request, name) and key != apis.OFFSET_FETCH:
            setattr(request, name, value)
    fault = shop.fail(key, "POLICY_VIOLATION", **{level.kind: NAMES[level.kind][0] for level in levels})
    errors = list_errors(wire.ask(at, request, version, response_class(key)), levels)
    assert (len(errors), errors.count(ErrorCode.POLICY_VIOLATION), fault.hits) == (2 ** len(levels), 1, 1)


def test_a_handle_counts_only_matching_requests_and_names_a_misspelling(shop):
    misspelt = shop.fail("Produce", "INVALID_RECORD", topic="ordrs")
    delay = shop.delay("Produce", 0, topic="orders")
    for topic in ("orders", "mail", "orders"):
        wire.produce(shop.bootstrap_servers, topic, b"x")
    delay.wait(2, timeout=0)
    with pytest.raises(TimeoutError, match=r"0 of 1 hit\(s\) after 0 s: there is no topic ordrs \(did you mean orders"):
        misspelt.wait(timeout=0)
    shop.pause()
    assert delay.hits == 2
    shop.resume()
    shop.reset()
    assert delay.hits == 2


@pytest.mark.parametrize(
    ("api", "scope", "message"),
    [
        ("Produse", {}, r"there is no API Produse \(did you mean Produce\?\)"),
        ("Fetch", {"group": "billing"}, "a fault of Fetch takes no group=; use topic= or partition= or client_id="),
        ("Heartbeat", {"topic": "orders"}, "takes no topic=; use group= or client_id="),
    ],
)
def test_a_fault_that_could_never_happen_is_refused(shop, api, scope, message):
    with pytest.raises(BrokerError, match=message):
        shop.fail(api, "POLICY_VIOLATION", **scope)


def test_the_summary_counts_records_without_reading_them(shop, monkeypatch):
    monkeypatch.delattr(Queries, "records")
    monkeypatch.setattr(helpers, "COUNTED_OFFSETS_MAX", 0)
    for value in "abc":
        shop.produce("orders", value)
    commit(shop.bootstrap_servers, 1)
    producer = Producer({"bootstrap.servers": shop.bootstrap_servers, "transactional.id": "mailer"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("mail", b"x")
    producer.flush()
    assert shop.summary().splitlines() == [
        "topic mail: up to 1 record(s)",
        "topic orders: 3 record(s)",
        "group billing: lag orders-0 2, orders-1 0, orders-2 0",
    ]


def test_the_summary_does_not_count_the_markers_of_a_few_transactions(shop):
    producer = Producer({"bootstrap.servers": shop.bootstrap_servers, "transactional.id": "shop"})
    producer.init_transactions()
    for partition in (0, 1):
        producer.begin_transaction()
        producer.produce("orders", b"x", partition=partition)
        producer.commit_transaction()
    commit(shop.bootstrap_servers, 1)
    assert shop.summary().splitlines() == [
        "topic orders: 2 record(s)",
        "group billing: lag orders-0 0, orders-1 1, orders-2 0",
    ]
