"""Test brokers with the security of production."""

import asyncio
from contextlib import closing

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from confluent_kafka import Consumer, Producer
from kafka import KafkaConsumer, KafkaProducer

from barnabas.testing import Broker, BrokerError, Cluster
from commands.setup.client_acls import RequestedAccess, choose_rules
from tests.support.kafka_commands import Commands
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def running():
    with Broker(secure=True) as broker:
        yield broker


@pytest.fixture
def broker(running):
    running.reset()
    return running


def send(settings, topic):
    producer, errors = Producer(settings), []
    producer.produce(topic, b"one", on_delivery=lambda error, _: errors.append(error and error.name()))
    producer.flush(DEADLINE_S)
    return errors[0]


def test_a_client_has_the_acls_of_the_command(broker):
    shop = broker.client("shop")
    assert shop.confluent_kafka["security.protocol"] == "sasl_ssl"
    assert send(shop.confluent_kafka_producer, "orders") == "TOPIC_AUTHORIZATION_FAILED"
    assert send(broker.client("shop").confluent_kafka_producer, "shop.orders") is None
    assert "barnabas acl allow User:shop" in "".join(broker._describe_refusals())
    assert send(broker.client("any", all_topics=True).confluent_kafka, "orders") is None
    monitor = broker.client("lag", monitor=True).folder / "java.properties"
    acls = Commands(broker.bootstrap_servers).text(f"acl list --command-config {monitor}")
    assert acls.count("User:shop") == len(choose_rules("shop", set(), RequestedAccess(), is_new=True))


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_confluent_kafka_reads(broker, protocol):
    broker.create_topic("shop.orders")
    settings = {
        **broker.client("shop").confluent_kafka_consumer,
        "group.id": "shop.billing",
        "group.protocol": protocol,
    }
    with closing(Consumer(settings)) as consumer:
        consumer.subscribe(["shop.orders"])
        broker.wait_until_reading("shop.billing", meanwhile=lambda: consumer.poll(0.01), timeout=DEADLINE_S)
        broker.produce("shop.orders", "one")
        assert consumer.poll(DEADLINE_S).value() == b"one"


def test_kafka_python_and_aiokafka_write_and_read(broker):
    shop = broker.client("shop")
    broker.create_topic("shop.orders")
    with closing(KafkaProducer(**shop.python_producer)) as producer:
        producer.send("shop.orders", b"one").get(DEADLINE_S)

    async def copy():
        async with (
            AIOKafkaConsumer("shop.orders", auto_offset_reset="earliest", **shop.python) as consumer,
            AIOKafkaProducer(**shop.python_producer) as producer,
        ):
            await producer.send_and_wait("shop.copies", (await consumer.getone()).value)

    asyncio.run(copy())
    with closing(KafkaConsumer("shop.copies", auto_offset_reset="earliest", **shop.python)) as consumer:
        assert next(consumer).value == b"one"


def test_mistakes_are_named(broker, shop):
    with pytest.raises(BrokerError, match="only letters, digits and hyphens"):
        broker.client("../shop")
    with pytest.raises(BrokerError, match="use the fixture secure_kafka"):
        shop.client("shop")
    with pytest.raises(ValueError, match="chooses listeners by itself"):
        Broker({"listeners": "PLAINTEXT://:0"}, secure=True).start()


@pytest.mark.long
def test_a_client_of_a_cluster_survives_a_restart():
    with Cluster(3, secure=True) as cluster:
        settings = cluster.client("shop").confluent_kafka_producer
        cluster.create_topic("shop.orders", 3)
        cluster.kill(1)
        cluster.start(1)
        cluster.kill(2)
        wait_until(lambda: all(cluster.leader("shop.orders", index) != 2 for index in range(3)))
        assert send(settings, "shop.orders") is None
        assert send(cluster.client("mail").confluent_kafka, "shop.orders") == "TOPIC_AUTHORIZATION_FAILED"
