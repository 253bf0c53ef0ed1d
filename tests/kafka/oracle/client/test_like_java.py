"""Our client and the Java client run the same operations against Apache Kafka, and get the same results."""

import time
from contextlib import closing, contextmanager

import pytest
from confluent_kafka import TopicPartition as LibraryPartition

from client.addresses import parse_addresses
from client.client import Client
from client.consumer.consumer import Consumer, ConsumerSettings
from client.consumer.fetch_buffer import MemoryBudget
from client.errors import ClientError
from client.groups import commit, committed
from client.offsets import offsets_at
from client.producer import NewRecord, Producer
from client.settings import settings_of
from protocol.constants import LATEST
from protocol.ids import TopicPartition
from tests.support.apache_kafka import ApacheKafka
from tests.support.certificates import Authority
from tests.support.kafka_commands import Commands, command
from tests.support.kafka_tools import run_java
from tests.support.key_stores import PASSWORD, key_store, keytool, properties_of, trust_store
from tests.support.librdkafka import create_topic, group_consumer, produce, producer
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.long

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SESSION_S = 1.5
TWO_EPOCHS = TopicPartition("two-epochs", 0)
"""Offsets 0 to 2 have the leader epoch 0, and 3 to 5 a later one."""


class SecuredKafka(ApacheKafka):
    sasl = tls = ""
    """The addresses of its other listeners."""


@pytest.fixture(scope="module")
def kafka(tmp_path_factory):
    folder, authority = tmp_path_factory.mktemp("kafka"), Authority()
    (folder / "broker.p12").write_bytes(key_store(authority.issue()))
    (folder / "trust.p12").write_bytes(trust_store(authority.certificate))
    (folder / "accepted.p12").write_bytes(key_store(authority.issue("client")))
    (folder / "foreign.p12").write_bytes(key_store(Authority().issue("client")))
    kafka = SecuredKafka(folder, heap="256m")
    kafka.sasl, kafka.tls = (f"127.0.0.1:{port}" for port in free_ports(2))
    listeners = f"PLAINTEXT://{kafka.bootstrap},SASL_PLAINTEXT://{kafka.sasl},SSL://{kafka.tls}"
    protocols = ("PLAINTEXT", "SASL_PLAINTEXT", "SSL")
    kafka.properties = {
        "listeners": f"{listeners},CONTROLLER://127.0.0.1:{kafka.controller_port}",
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "CONTROLLER:PLAINTEXT," + ",".join(f"{each}:{each}" for each in protocols),
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": f'{PLAIN} user_app="secret";',
        "connections.max.reauth.ms": str(round(SESSION_S * 1000)),
        "ssl.client.auth": "required",
        **properties_of(folder, "broker.p12", "trust.p12"),
        "transaction.state.log.num.partitions": "1",
        "quota.window.num": "2",
    }
    kafka.format()
    try:
        for is_first in (True, False):
            kafka.start().await_broker()
            produce(kafka.bootstrap, TWO_EPOCHS.topic, [b"a", b"b", b"c"])
            if is_first:
                kafka.stop()
        yield kafka
    finally:
        kafka.kill()


@pytest.fixture
def client(kafka):
    with Client(parse_addresses(kafka.bootstrap)) as client:
        yield client


def java(action, topic, servers, properties, stdin=b""):
    pairs = [f"{key}={value}" for key, value in {"bootstrap.servers": servers, **properties}.items()]
    return run_java("ClientProbe", [action, topic, "enable.auto.commit=false", *pairs], stdin).split()


@contextmanager
def assigned(kafka, partition, group, **fields):
    settings = ConsumerSettings(group, auto_commit_s=None, **fields)
    with closing(Consumer(parse_addresses(kafka.bootstrap), settings_of({}), settings, MemoryBudget(1 << 20))) as ours:
        ours.assign([partition])
        ours.maintain()
        yield ours


def poll(consumer):
    """Returns the offset of the next record in a list, if there is one already."""
    consumer.maintain()
    result = consumer.poll(lambda partition, record: record.offset, 1.0, 1, 1)
    consumer.advance(result)
    return result.items


def open_transaction(kafka, name):
    writer = producer(kafka.bootstrap, {"transactional.id": name})
    writer.init_transactions(DEADLINE_S)
    writer.begin_transaction()
    return writer


def test_with_read_committed_a_log_ends_at_its_last_stable_offset(kafka):
    produce(kafka.bootstrap, "stable", [b"before"])
    writer = open_transaction(kafka, "stable")
    writer.produce("stable", b"debit")
    writer.flush(DEADLINE_S)
    assert java("position", "stable", kafka.bootstrap, {"isolation.level": "read_committed"}) == ["1"]
    assert command(f"consume stable -o -1 -n 1 --read-committed -f %s -b {kafka.bootstrap}").out == "before"
    with assigned(kafka, TopicPartition("stable", 0), "stable", reads_committed=True) as ours:
        ours.seek({}, {TopicPartition("stable", 0): LATEST})
        writer.produce("stable", b"credit")
        writer.commit_transaction(DEADLINE_S)
        assert wait_until(lambda: poll(ours)) == [1]


def test_a_consumer_waits_for_an_offset_that_a_transaction_is_committing(kafka, client):
    commit(client, "pending", {TWO_EPOCHS: 1})
    writer = open_transaction(kafka, "pending")
    with closing(group_consumer(kafka.bootstrap, "pending")) as member:
        offsets = [LibraryPartition(*TWO_EPOCHS, 4)]
        writer.send_offsets_to_transaction(offsets, member.consumer_group_metadata(), DEADLINE_S)
    briefly = {"group.id": "pending", "default.api.timeout.ms": "1500"}
    assert java("position", TWO_EPOCHS.topic, kafka.bootstrap, briefly) == ["TimeoutException"]
    with assigned(kafka, TWO_EPOCHS, "pending") as ours:
        assert (poll(ours), ours.last_error) == ([], None)
        writer.commit_transaction(DEADLINE_S)
        assert java("position", TWO_EPOCHS.topic, kafka.bootstrap, {"group.id": "pending"}) == ["4"]
        assert wait_until(lambda: poll(ours)) == [4]


@pytest.mark.parametrize(("offset", "expected"), [(2, 2), (3, 3), (5, 3)])
def test_a_position_beyond_the_end_of_its_epoch_moves_back(kafka, client, offset, expected):
    group = f"epoch-{offset}"
    commit(client, group, {TWO_EPOCHS: offset}, epochs={TWO_EPOCHS: 0})
    assert java("first", TWO_EPOCHS.topic, kafka.bootstrap, {"group.id": group}) == [str(expected)]
    with assigned(kafka, TWO_EPOCHS, group) as ours:
        assert wait_until(lambda: poll(ours)) == [expected]


def test_without_a_reset_policy_a_truncation_is_an_error(kafka, client):
    commit(client, "strict", {TWO_EPOCHS: 5}, epochs={TWO_EPOCHS: 0})
    strict = {"group.id": "strict", "auto.offset.reset": "none"}
    assert java("first", TWO_EPOCHS.topic, kafka.bootstrap, strict) == ["LogTruncationException"]
    with assigned(kafka, TWO_EPOCHS, "strict", auto_offset_reset="none") as ours:
        for _ in range(2):
            with pytest.raises(ClientError, match="truncated to offset 3, below the position 5"):
                wait_until(lambda: poll(ours))
        ours.seek({TWO_EPOCHS: 4}, {})
        assert wait_until(lambda: poll(ours)) == [4]


def test_a_commit_has_the_leader_epoch_of_its_last_record(kafka, client):
    for group in ("of-java", "ours"):
        commit(client, group, {TWO_EPOCHS: 3})
    java("commit", TWO_EPOCHS.topic, kafka.bootstrap, {"group.id": "of-java", "max.poll.records": "1"})
    with assigned(kafka, TWO_EPOCHS, "ours") as ours:
        wait_until(lambda: poll(ours))
        ours.commit()
    assert committed(client, "ours") == committed(client, "of-java")
    assert committed(client, "ours")[TWO_EPOCHS].leader_epoch > 0


def test_a_connection_outlives_its_sasl_sessions(kafka):
    login = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.jaas.config": f'{PLAIN} username="app" password="secret";',
    }
    assert java("reauthenticate", TWO_EPOCHS.topic, kafka.sasl, login) == ["failed:0"]
    (address,) = parse_addresses(kafka.sasl)
    with Client([address], settings_of(login)) as client:
        connection = client.connection(address)
        for _ in range(2):
            time.sleep(SESSION_S)
            assert offsets_at(client, [TWO_EPOCHS], LATEST) == {TWO_EPOCHS: 6}
        assert client.connection(address) is connection


def write_each(client, topic, words):
    ours = Producer()
    outcomes = (ours.write(client, topic, [NewRecord(word, word)])[0] for word in words)
    return [f"{each.partition}:{each.offset}" for each in outcomes]


def test_keys_go_to_the_same_partitions(kafka, client):
    words = [("ä" * (number % 3) + str(7**number)).encode() for number in range(30)]
    for topic in ("keys-of-java", "keys"):
        create_topic(kafka.bootstrap, topic, 7)
    assert (
        write_each(client, "keys", words) == java("produce", "keys-of-java", kafka.bootstrap, {}, b" ".join(words))[:-1]
    )


def test_a_throttle_time_does_not_count_towards_the_request_timeout(kafka):
    """The first record exceeds the quota by about twice the timeout."""
    words, names = [b"x" * 25_000, b"y"], ("throttled-java", "throttled")
    for name in names:
        create_topic(kafka.bootstrap, name)
        alter = f"--alter --entity-type clients --entity-name {name} --add-config producer_byte_rate=10000"
        Commands(kafka.bootstrap).text(f"kafka-configs {alter}")
    of_java, ours = ({"client.id": name, "request.timeout.ms": "2000"} for name in names)
    assert java("produce", names[0], kafka.bootstrap, of_java, b" ".join(words)) == ["0:0", "0:1", "retries:0"]
    waits, retries = [], []

    def sleep(seconds):
        waits.append(seconds)
        time.sleep(seconds)

    with Client(parse_addresses(kafka.bootstrap), settings_of(ours), warn=retries.append, sleep=sleep) as client:
        assert write_each(client, names[1], words) == ["0:0", "0:1"]
    assert waits and not retries


def gets_in(kafka, tmp_path, properties, system):
    """Returns whether the Java client, a command with our own client, and one with librdkafka can connect."""
    properties = {"security.protocol": "SSL", **properties}
    file = tmp_path / "client.properties"
    file.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
    environment = {"KAFKA_OPTS": " ".join(f"-D{key}={value}" for key, value in system.items())}
    ours = (
        command(f"{line} -b {kafka.tls} --command-config {file}", environment).code == 0
        for line in ("topic list", "produce secured one")
    )
    return [java("position", TWO_EPOCHS.topic, kafka.tls, properties | system) == ["6"], *ours]


@pytest.mark.parametrize("aliases", ["ab", "ba"])
def test_of_two_keys_the_one_whose_ca_the_server_names_is_presented(kafka, tmp_path, aliases):
    for name, alias in zip(("accepted", "foreign"), aliases, strict=True):
        source = ("-srckeystore", str(kafka.directory / f"{name}.p12"), "-srcstorepass", PASSWORD, "-srcalias", "kafka")
        keytool("-importkeystore", *source, "-destkeystore", str(tmp_path / "two.p12"), "-destalias", alias)
    stores = properties_of(tmp_path, "two.p12", None) | properties_of(kafka.directory, None, "trust.p12")
    assert gets_in(kafka, tmp_path, stores, {}) == [True] * 3


def test_kafka_opts_supplies_the_trust_store_and_no_key(kafka, tmp_path):
    def system(kind, name):
        return {f"javax.net.ssl.{kind}": str(kafka.directory / name), f"javax.net.ssl.{kind}Password": PASSWORD}

    key, trust = properties_of(kafka.directory, "accepted.p12", None), system("trustStore", "trust.p12")
    assert gets_in(kafka, tmp_path, key, trust) == [True] * 3
    other_trust = properties_of(kafka.directory, None, "foreign.p12")
    assert gets_in(kafka, tmp_path, key | other_trust, trust) == [False] * 3
    short = {"default.api.timeout.ms": "2000"}
    assert gets_in(kafka, tmp_path, short, trust | system("keyStore", "accepted.p12")) == [False] * 3
