"""Environment variables of containers, as users write them in compose files."""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from config.authorizer import STANDARD, allows_without_acl, super_users
from config.definition import ConfigError
from config.node_config import NodeConfig
from config.properties import UsesZooKeeperError, load_node_config
from config.single_node import is_single_node
from config.variables import cluster_id_for_new_directories, taken_from_environment


def config_of(environ: Mapping[str, str]) -> NodeConfig:
    return load_node_config(None, environ).config


def told(config: NodeConfig) -> tuple[list[str], list[str]]:
    """Returns the bound and the advertised addresses of client listeners."""
    return [str(each) for each in config.broker_listeners], [str(each) for each in config.advertised_listeners]


BITNAMI = {
    "ALLOW_PLAINTEXT_LISTENER": "yes",
    "KAFKA_ENABLE_KRAFT": "yes",
    "KAFKA_CFG_NODE_ID": "2",
    "KAFKA_CFG_PROCESS_ROLES": "controller,broker",
    "KAFKA_CFG_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093",
    "KAFKA_CFG_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
    "KAFKA_CFG_ADVERTISED_LISTENERS": "PLAINTEXT://kafka-2:9092",
    "KAFKA_KRAFT_CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qg",
}


def test_the_variables_of_bitnami_are_keys() -> None:
    loaded = load_node_config(None, BITNAMI)
    config = loaded.config
    assert loaded.warnings == []
    assert config.node_id == 2 and config.process_roles == {"broker", "controller"}
    assert [voter.id for voter in config.controller_quorum_voters] == [1, 2, 3]
    assert told(config) == (["PLAINTEXT://:9092"], ["PLAINTEXT://kafka-2:9092"])
    # That image starts from a file with this setting, and a single node could not serve groups otherwise.
    assert config.offsets_topic_replication_factor == config.transaction_state_log_min_isr == 1
    assert cluster_id_for_new_directories(BITNAMI) == "MkU3OEVBNTcwNTJENDM2Qg"


def test_the_name_without_cfg_wins_as_in_that_image() -> None:
    environ = {"KAFKA_CFG_NUM_PARTITIONS": "2", "KAFKA_NUM_PARTITIONS": "3", "KAFKA_CFG_BROKER_RACK": "a"}
    config = config_of(environ)
    assert (config.num_partitions, config.broker_rack) == (3, "a")


def test_a_node_of_both_roles_that_names_no_quorum_is_the_quorum() -> None:
    config = config_of({"KAFKA_CFG_PROCESS_ROLES": "broker,controller", "KAFKA_CFG_NODE_ID": "0"})
    assert is_single_node(config) and config.node_id == 0
    broker = {"KAFKA_PROCESS_ROLES": "broker", "KAFKA_NODE_ID": "2", "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER"}
    with pytest.raises(ConfigError, match=r"controller\.quorum\.bootstrap\.servers must name"):
        config_of(broker)


@pytest.mark.parametrize(
    ("environ", "opened", "advertised"),
    [
        (
            {"KAFKA_ADVERTISED_HOST_NAME": "192.168.99.100"},
            ["PLAINTEXT://:9092"],
            ["PLAINTEXT://192.168.99.100:9092"],
        ),
        (
            {"KAFKA_ADVERTISED_HOST_NAME": "kafka", "KAFKA_ADVERTISED_PORT": "32000", "KAFKA_PORT": "9094"},
            ["PLAINTEXT://:9094"],
            ["PLAINTEXT://kafka:32000"],
        ),
        ({"KAFKA_HOST_NAME": "10.0.0.1"}, ["PLAINTEXT://10.0.0.1:9092"], ["PLAINTEXT://10.0.0.1:9092"]),
        (
            {"KAFKA_ADVERTISED_HOST_NAME": "kafka", "KAFKA_LISTENERS": "PLAINTEXT://:9095"},
            ["PLAINTEXT://:9095"],
            ["PLAINTEXT://kafka:9095"],
        ),
        (
            {"KAFKA_ADVERTISED_HOST_NAME": "kafka", "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://b:1"},
            ["PLAINTEXT://0.0.0.0:1"],
            ["PLAINTEXT://b:1"],
        ),
        (
            {"KAFKA_ADVERTISED_HOST_NAME": "kafka", "KAFKA_PORT": "tcp://10.96.0.1:9092"},
            ["PLAINTEXT://:9092"],
            ["PLAINTEXT://kafka:9092"],
        ),
        # Compose turns `${LISTENERS}` into an empty variable. Some tools leave a comma where they add nothing.
        ({"KAFKA_LISTENERS": "", "KAFKA_PROCESS_ROLES": ""}, ["PLAINTEXT://127.0.0.1:9092"], None),
        ({"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://a:1,"}, ["PLAINTEXT://0.0.0.0:1"], ["PLAINTEXT://a:1"]),
    ],
)
def test_variables_set_the_bound_and_advertised_addresses(
    environ: Mapping[str, str], opened: list[str], advertised: list[str] | None
) -> None:
    config = config_of(environ)
    assert told(config) == (opened, advertised or opened)
    assert is_single_node(config)


def test_a_lone_node_needs_no_controller_in_listeners_and_protocol_map() -> None:
    config = config_of(
        {
            "KAFKA_BROKER_ID": "1",
            "KAFKA_LISTENERS": "INSIDE://:9092,OUTSIDE://:9094",
            "KAFKA_ADVERTISED_LISTENERS": "INSIDE://kafka:9092,OUTSIDE://localhost:9094",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME": "INSIDE",
        }
    )
    assert told(config)[0] == ["INSIDE://:9092", "OUTSIDE://:9094"]
    assert [endpoint.listener_name for endpoint in config.controller_listeners] == ["CONTROLLER"]
    assert is_single_node(config)


@pytest.mark.parametrize("prefix", ["KAFKA_", "KAFKA_CFG_"])
def test_a_node_of_a_zookeeper_cluster_has_to_ask_there(prefix: str) -> None:
    environ = {f"{prefix}BROKER_ID": "2", f"{prefix}ZOOKEEPER_CONNECT": "zookeeper:2181"}
    with pytest.raises(UsesZooKeeperError) as caught:
        config_of(environ)
    assert caught.value.given.items() >= {"broker.id": "2", "zookeeper.connect": "zookeeper:2181"}.items()
    assert config_of({f"{prefix}ZOOKEEPER_CONNECT": " "}).node_id == 1
    # ZooKeeper was started in the same container, and is known to be nobody's.
    assert is_single_node(config_of({**environ, "BARNABAS_LONE_NODE": "yes"}))


def test_a_node_that_has_left_zookeeper_may_keep_the_variable() -> None:
    config = config_of({**BITNAMI, "KAFKA_CFG_ZOOKEEPER_CONNECT": "zookeeper:2181"})
    assert config.node_id == 2


def test_variables_for_other_programs_are_harmless() -> None:
    loaded = load_node_config(
        None,
        {
            # Kubernetes, for services kafka and kafka-metrics
            "KAFKA_SERVICE_HOST": "10.96.0.1",
            "KAFKA_SERVICE_PORT": "9092",
            "KAFKA_SERVICE_PORT_CLIENT": "9092",
            "KAFKA_PORT": "tcp://10.96.0.1:9092",
            "KAFKA_PORT_9092_TCP": "tcp://10.96.0.1:9092",
            "KAFKA_PORT_9092_TCP_ADDR": "10.96.0.1",
            "KAFKA_METRICS_PORT": "tcp://10.96.0.2:9404",
            "KAFKA_METRICS_SERVICE_HOST": "10.96.0.2",
            # a Java process
            "KAFKA_HEAP_OPTS": "-Xmx1G",
            "KAFKA_JMX_PORT": "9101",
            "KAFKA_LOG4J_LOGGERS": "kafka=WARN",
            "KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE": "false",
            # an application
            "KAFKA_CLUSTER_ID": "lkc-abc123",
        },
    )
    assert loaded.warnings == []
    assert loaded.config.metrics_port == 9404
    assert told(loaded.config)[0] == ["PLAINTEXT://127.0.0.1:9092"]
    assert cluster_id_for_new_directories({"KAFKA_CLUSTER_ID": "lkc-abc123"}) is None


def test_client_variables_are_named_and_ignored() -> None:
    environ = {
        "KAFKA_BOOTSTRAP_SERVERS": "kafka:9092",
        "KAFKA_TOPIC": "orders",
        "KAFKA_SSL_TRUSTSTORE_LOCATION": "/truststore",
    }
    assert load_node_config(None, environ).warnings == [
        "environment variables that match no key are ignored: KAFKA_BOOTSTRAP_SERVERS, KAFKA_TOPIC",
    ]


def test_the_java_options_that_are_applied() -> None:
    urls = "https://a/keys,file:///b"
    allowed = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={urls}"
    options = f"-Xmx1g -Djava.security.auth.login.config=/etc/jaas.conf {allowed} -Dother=1"
    config = config_of({"KAFKA_OPTS": options})
    assert config.java_security_auth_login_config == "/etc/jaas.conf"
    assert config.org_apache_kafka_sasl_oauthbearer_allowed_urls == urls.split(",")
    assert config.sources["java.security.auth.login.config"] == "environment variable KAFKA_OPTS"


def test_applied_variables_are_logged_without_secrets() -> None:
    environ = {"KAFKA_NUM_PARTITIONS": "3", "KAFKA_DELEGATION_TOKEN_SECRET_KEY": "hush", "KAFKA_TOPIC": "t"}
    config = load_node_config(None, environ).config
    assert taken_from_environment(config) == "delegation.token.secret.key=[hidden], num.partitions=3"
    assert taken_from_environment(
        load_node_config(None, environ, ["num.partitions=4"], is_for_serving=False).config
    ) == ("delegation.token.secret.key=[hidden]")


def test_super_users_are_taken_though_no_table_has_them() -> None:
    given = {"KAFKA_SUPER_USERS": "User:a;User:b", "KAFKA_CFG_ALLOW_EVERYONE_IF_NO_ACL_FOUND": "true"}
    loaded = load_node_config(None, {**given, "KAFKA_AUTHORIZER_CLASS_NAME": STANDARD})
    assert loaded.warnings == []
    assert super_users(loaded.config) == {"User:a", "User:b"}
    assert allows_without_acl(loaded.config)
