"""The settings of a broker with ZooKeeper become those of a node."""

from __future__ import annotations

import pytest

from client.addresses import Address
from config.definition import ConfigError
from config.gateway import service_bindings
from config.properties import LoadedConfig, UsesZooKeeperError, load_node_config
from zookeeper.discovery.roster import Roster
from zookeeper.discovery.roster_sync import advice
from zookeeper.discovery.settings import OldSettings, Placement, access_of

PLACE = Placement(7, Address("10.0.0.2", 14092), [Address("other", 14092)])
JAAS = (
    'org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="secret" user_a="secret";'
)
SASL = {
    "KAFKA_LISTENERS": "IN://:9092",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "IN:SASL_PLAINTEXT",
    "KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN",
    "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "PLAIN",
    "KAFKA_LISTENER_NAME_IN_PLAIN_SASL_JAAS_CONFIG": JAAS,
    "KAFKA_AUTHORIZER_CLASS_NAME": "kafka.security.authorizer.AclAuthorizer",
}


def old(**environ: str) -> UsesZooKeeperError:
    with pytest.raises(UsesZooKeeperError) as caught:
        load_node_config(None, {"KAFKA_ZOOKEEPER_CONNECT": "zookeeper:2181", **environ})
    return caught.value


def loaded(place: Placement = PLACE, /, **environ: str) -> LoadedConfig:
    settings = old(**environ)
    return settings.load(OldSettings(settings.given).completed(place))


@pytest.mark.parametrize(
    ("environ", "listeners", "advertised"),
    [
        ({}, "PLAINTEXT://:9092 CONTROLLER://:14092", "PLAINTEXT://:9092"),
        ({"KAFKA_PORT": "9095"}, "PLAINTEXT://:9095 CONTROLLER://:14092", "PLAINTEXT://:9095"),
        ({"KAFKA_PORT": "tcp://10.0.0.1:9092"}, "PLAINTEXT://:9092 CONTROLLER://:14092", "PLAINTEXT://:9092"),
        ({"KAFKA_ADVERTISED_HOST_NAME": "h"}, "PLAINTEXT://:9092 CONTROLLER://:14092", "PLAINTEXT://h:9092"),
        ({"KAFKA_LISTENERS": "PLAINTEXT://h:1"}, "PLAINTEXT://h:1 CONTROLLER://h:14092", "PLAINTEXT://h:1"),
        (
            {"KAFKA_LISTENERS": "CONTROLLER://:1", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT"},
            "CONTROLLER://:1 QUORUM://:14092",
            "CONTROLLER://:1",
        ),
        (
            {"KAFKA_LISTENERS": "PLAINTEXT://:1,OWN://:2", "KAFKA_CONTROLLER_LISTENER_NAMES": "OWN"},
            "PLAINTEXT://:1 OWN://:2",
            "PLAINTEXT://:1",
        ),
        (
            {"KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER"},
            "PLAINTEXT://:9092 CONTROLLER://:14092",
            "PLAINTEXT://:9092",
        ),
        (
            {"KAFKA_CONTROLLER_LISTENER_NAMES": "PLAINTEXT"},
            "PLAINTEXT://:9092 CONTROLLER://:14092",
            "PLAINTEXT://:9092",
        ),
        (
            {
                "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
                "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
            },
            "PLAINTEXT://:9092 QUORUM://:14092",
            "PLAINTEXT://:9092",
        ),
        (
            {
                "KAFKA_CONTROLLER_LISTENER_NAMES": "PLAINTEXT",
                "KAFKA_LISTENERS": "PLAINTEXT://:1,OUT://:2",
                "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "OUT:PLAINTEXT,PLAINTEXT:PLAINTEXT",
            },
            "PLAINTEXT://:1 OUT://:2 CONTROLLER://:14092",
            "PLAINTEXT://:1 OUT://:2",
        ),
    ],
)
def test_listeners_are_derived_from_the_broker_settings(
    environ: dict[str, str], listeners: str, advertised: str
) -> None:
    config, warnings = loaded(**environ)
    assert " ".join(map(str, config.listeners)) == listeners
    assert " ".join(map(str, config.advertised_listeners)) == advertised
    assert [each.address for each in config.advertised_controller_listeners] == ["10.0.0.2:14092"]
    assert (config.node_id, warnings) == (7, [])
    assert not list(service_bindings(loaded(PLACE._replace(others=()), **environ).config))


@pytest.mark.parametrize(
    ("brokers", "environ", "expected"),
    [
        (1, {}, (1, 1, 1)),
        (2, {}, (2, 2, 1)),
        (5, {}, (3, 3, 2)),
        (1, {"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "3"}, (3, 1, 1)),
        (3, {"KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR": "1"}, (3, 1, 1)),
        (3, {"KAFKA_CFG_NUM_PARTITIONS": "1"}, (1, 1, 1)),
    ],
)
def test_replicas_of_internal_topics(brokers: int, environ: dict[str, str], expected: tuple[int, int, int]) -> None:
    config = loaded(PLACE._replace(brokers=brokers), **environ).config
    transactions = config.transaction_state_log_replication_factor, config.transaction_state_log_min_isr
    assert (config.offsets_topic_replication_factor, *transactions) == expected


def test_controllers_log_in_as_brokers_do_and_the_log_hides_how() -> None:
    config = loaded(**SASL).config
    assert config.listener_security_protocol_map["CONTROLLER"] == "SASL_PLAINTEXT"
    assert config.original["listener.name.controller.plain.sasl.jaas.config"] == JAAS
    line = advice(old(**SASL).given, config, Roster("id"))
    assert "StandardAuthorizer" in line and "controller.plain.sasl.jaas.config=" in line and "secret" not in line


@pytest.mark.parametrize(
    ("environ", "reason"),
    [
        ({"KAFKA_BROKER_ID": "one"}, "broker.id = one: must be a number"),
        ({"KAFKA_BROKER_ID": "2147483648"}, "must be a number from 0 to 2147483647"),
        ({"KAFKA_LISTENERS": "9092"}, "must be NAME://HOST:PORT"),
        ({"KAFKA_NUM_PARTITIONS": "many"}, "environment variable KAFKA_NUM_PARTITIONS"),
        ({**SASL, "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "SCRAM-SHA-256"}, "Use PLAIN, or certificates"),
    ],
)
def test_mistakes_are_named(environ: dict[str, str], reason: str) -> None:
    with pytest.raises(ConfigError, match=reason):
        loaded(**environ)


def test_controllers_have_the_keys_of_the_listener_for_brokers() -> None:
    environ = {"KAFKA_LISTENERS": "SSL://:1", "KAFKA_LISTENER_NAME_SSL_SSL_KEYSTORE_LOCATION": "/own.jks"}
    found = loaded(**environ).config.listener_properties("CONTROLLER")
    assert (found["ssl.keystore.location"], found["ssl.client.auth"]) == ("/own.jks", "required")


def test_ids_are_given_above_the_reserved_ones() -> None:
    settings = OldSettings(old(KAFKA_BROKER_ID="-1", KAFKA_RESERVED_BROKER_MAX_ID="50").given)
    assert (settings.node_id, settings.first_id) == (None, 51)


def test_zookeeper_connection_settings() -> None:
    given = old(KAFKA_ZOOKEEPER_CONNECT=" a:1,b:2/c ", KAFKA_ZOOKEEPER_SET_ACL="True").given
    assert (access_of(given).address, access_of(given).sets_acl) == ("a:1,b:2/c", True)
