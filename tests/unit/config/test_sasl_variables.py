"""bitnami/kafka's variables for SASL users, and the warnings about ignored variables."""

import pytest

from client.addresses import Address
from config.definition import ConfigError
from config.properties import UsesZooKeeperError, load_node_config
from config.scram_users import initial_scram_users
from config.variables import taken_from_environment
from credentials.jaas import PLAIN, SCRAM, parse_property
from zookeeper.discovery.settings import OldSettings, Placement

ALONE = {
    "KAFKA_CFG_NODE_ID": "1",
    "KAFKA_CFG_PROCESS_ROLES": "broker,controller",
    "KAFKA_CFG_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "1@localhost:9093",
    "KAFKA_CFG_LISTENERS": "CLIENT://:9092,CONTROLLER://:9093,INTERNAL://:9094",
    "KAFKA_CFG_INTER_BROKER_LISTENER_NAME": "INTERNAL",
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "CLIENT:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
}
CLIENTS = {"KAFKA_CLIENT_USERS": "alice,bob", "KAFKA_CLIENT_PASSWORDS": "a-secret;b-secret"}
USERS = {"user_alice": "a-secret", "user_bob": "b-secret"}
CLUSTER = {
    **ALONE,
    **CLIENTS,
    "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "1@one:9093,2@two:9093,3@three:9093",
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": ",".join(
        f"{name}:SASL_PLAINTEXT" for name in ("CLIENT", "INTERNAL", "CONTROLLER")
    ),
    "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "PLAIN",
    "KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL": "PLAIN",
    "KAFKA_INTER_BROKER_USER": "broker",
    "KAFKA_INTER_BROKER_PASSWORD": "i-secret",
    "KAFKA_CONTROLLER_PASSWORD": "c-secret",
}
IGNORED = "environment variables about security are ignored"


def module(config, listener, mechanism="plain"):
    return parse_property(config.original[f"listener.name.{listener}.{mechanism}.sasl.jaas.config"])


def without(environ, name):
    return {key: value for key, value in environ.items() if key != name}


def test_each_listener_gets_the_users_of_its_role():
    config, warnings = load_node_config(None, CLUSTER)
    assert warnings == []
    assert module(config, "client") == (PLAIN, USERS)
    broker = {"username": "broker", "password": "i-secret", "user_broker": "i-secret"}
    assert module(config, "internal") == (PLAIN, USERS | broker)
    controller = {"username": "controller_user", "password": "c-secret", "user_controller_user": "c-secret"}
    assert module(config, "controller") == (PLAIN, controller)
    assert config.sasl_enabled_mechanisms == ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
    assert config.listener_value("CONTROLLER", "sasl.enabled.mechanisms") == ["PLAIN"]
    assert initial_scram_users(config) == {"alice": "a-secret", "bob": "b-secret"}
    assert "secret" not in taken_from_environment(config)


@pytest.mark.parametrize(("role", "listeners"), [("broker", "INTERNAL://:9094"), ("controller", "CONTROLLER://:9093")])
def test_nodes_of_one_role_know_the_logins_that_they_need(role, listeners):
    environ = {**CLUSTER, "KAFKA_CFG_PROCESS_ROLES": role, "KAFKA_CFG_LISTENERS": listeners}
    environ |= {"KAFKA_CFG_NODE_ID": "9"} if role == "broker" else {}
    config, warnings = load_node_config(
        None, {**environ, "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "SCRAM-SHA-512"}
    )
    assert warnings == []
    assert module(config, "controller").options["password"] == "c-secret"
    assert initial_scram_users(config) == {"alice": "a-secret", "bob": "b-secret", "broker": "i-secret"}
    if role == "broker":
        assert module(config, "internal", "scram-sha-512") == (SCRAM, {"username": "broker", "password": "i-secret"})


def test_names_and_passwords_stay_text():
    password = 'x" user_eve="1\\n;\u00e4\n'
    environ = {**CLUSTER, "KAFKA_INTER_BROKER_USER": "a@b=c", "KAFKA_INTER_BROKER_PASSWORD": password}
    options = module(load_node_config(None, environ).config, "internal").options
    assert options == {**USERS, "username": "a@b=c", "password": password, "user_a@b=c": password}


def test_a_single_node_needs_no_login_of_its_own():
    config, warnings = load_node_config(
        None, {**ALONE, **CLIENTS, "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "PLAIN"}
    )
    assert warnings == []
    assert module(config, "internal").options == USERS


@pytest.mark.parametrize("name", ["KAFKA_INTER_BROKER_PASSWORD", "KAFKA_CONTROLLER_PASSWORD"])
def test_nodes_have_no_default_password(name):
    with pytest.raises(ConfigError, match=f"{name}. There is no default password"):
        load_node_config(None, without(CLUSTER, name))


def test_clients_have_no_default_password():
    environ = {**ALONE, "KAFKA_CLIENT_USERS": "user"}
    config, warnings = load_node_config(None, environ)
    assert module(config, "client").options == initial_scram_users(config) == {}
    assert "listener CLIENT has no PLAIN users" in warnings[0]
    with pytest.raises(ConfigError, match="set KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS"):
        load_node_config(None, {**environ, "KAFKA_CFG_SASL_ENABLED_MECHANISMS": "PLAIN"})


def test_each_user_needs_one_password():
    with pytest.raises(ConfigError, match=r"2 name.*3 password") as caught:
        load_node_config(None, {**ALONE, **CLIENTS, "KAFKA_CLIENT_PASSWORDS": "a-secret b-secret c-secret"})
    assert "secret" not in str(caught.value)


def test_a_client_with_the_name_of_the_brokers_gets_a_warning():
    config, warnings = load_node_config(None, {**CLUSTER, "KAFKA_INTER_BROKER_USER": "bob"})
    assert module(config, "internal").options["user_bob"] == "i-secret"
    assert module(config, "client").options["user_bob"] == "b-secret"
    assert "listener INTERNAL accepts only KAFKA_INTER_BROKER_PASSWORD" in warnings[0]


@pytest.mark.parametrize(
    "own",
    [
        {"KAFKA_OPTS": "-Djava.security.auth.login.config=/jaas.conf"},
        {"KAFKA_CFG_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG": f'{PLAIN} required user_own="o";'},
    ],
)
def test_the_users_own_login_module_wins(own):
    environ = {"KAFKA_CFG_LISTENERS": "SASL_PLAINTEXT://:9092", "KAFKA_CFG_SASL_ENABLED_MECHANISMS": "PLAIN"}
    config, warnings = load_node_config(None, {**environ, **CLIENTS, **own})
    assert "alice" not in str(config.original)
    assert warnings == [f"{IGNORED}: KAFKA_CLIENT_PASSWORDS, KAFKA_CLIENT_USERS"]


def test_a_broker_with_zookeeper_gets_the_users_too():
    environ = {"KAFKA_CFG_ZOOKEEPER_CONNECT": "zookeeper:2181", "KAFKA_CFG_LISTENERS": "SASL_PLAINTEXT://:9092"}
    tls = {"KAFKA_ZOOKEEPER_PROTOCOL": "SASL_SSL", "KAFKA_ZOOKEEPER_PASSWORD": "z", "KAFKA_ZOOKEEPER_TLS_TYPE": "PEM"}
    with pytest.raises(UsesZooKeeperError) as caught:
        load_node_config(None, {**environ, **CLIENTS, **tls, "KAFKA_INTER_BROKER_PASSWORD": "i-secret"})
    given = caught.value.given
    assert given["sasl.mechanism.inter.broker.protocol"] == "PLAIN"
    assert parse_property(given["listener.name.sasl_plaintext.plain.sasl.jaas.config"]).options.items() > USERS.items()
    assert caught.value.warnings == [f"{IGNORED}: KAFKA_ZOOKEEPER_PROTOCOL, KAFKA_ZOOKEEPER_TLS_TYPE"]
    place = Placement(1, Address("one", 14092), [Address("two", 14092)])
    config = caught.value.load(OldSettings(given).completed(place)).config
    assert module(config, config.controller_listener_names[0].lower()).options["password"] == "i-secret"


@pytest.mark.parametrize(
    "name",
    [
        "KAFKA_CERTIFICATE_PASSWORD",
        "KAFKA_CFG_TLS_CLIENT_AUTH",
        "KAFKA_CLIENT_PASSWORD",
        "KAFKA_CLIENT_PASSWORDS",
        "KAFKA_CONFLUENT_AUTHORIZER_ACCESS_RULE_PROVIDERS",
        "KAFKA_CONTROLLER_PASSWORD",
        "KAFKA_INTER_BROKER_USER",
        "KAFKA_SSL_KEYSTORE_CREDENTIALS",
        "KAFKA_TLS_CLIENT_CLIENT_AUTH",
        "KAFKA_ZOOKEEPER_SET_ACL",
    ],
)
def test_an_ignored_variable_about_security_is_named_without_its_value(name):
    assert load_node_config(None, {name: "hush"}).warnings == [f"{IGNORED}: {name}"]
    assert load_node_config(None, {name: ""}).warnings == []
    assert load_node_config(None, {name: "hush", "BARNABAS_APPLIED_VARIABLES": f" {name}"}).warnings == []


@pytest.mark.parametrize("text", ["hush", '["hush"]', '{"hush": ""}', '{"hush": 1}'])
def test_malformed_scram_users_are_refused_without_their_value(text):
    with pytest.raises(ConfigError, match="must be a JSON object") as caught:
        load_node_config(None, {"KAFKA_BARNABAS_INITIAL_SCRAM_USERS": text})
    assert "hush" not in str(caught.value)
