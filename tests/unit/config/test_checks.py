from pathlib import Path

import pytest

from broker.coordinator.groups.consumer.assignors.assignors import ASSIGNORS
from config import authorizer
from config.assignors import SERVED_ASSIGNORS, served_assignors
from config.definition import ConfigError
from config.keys import REFUSALS
from config.node_config import NodeConfig
from config.properties import load_node_config

CONTROLLER_ONLY = (
    "process.roles=controller",
    "node.id=1",
    "controller.listener.names=CONTROLLER",
    "controller.quorum.voters=1@localhost:9093",
    "listeners=CONTROLLER://localhost:9093",
)
BROKER_ONLY = (
    "process.roles=broker",
    "node.id=2",
    "controller.listener.names=CONTROLLER",
    "controller.quorum.bootstrap.servers=localhost:9093",
    "listeners=PLAINTEXT://localhost:9092",
)


def config_of(*overrides: str) -> NodeConfig:
    return load_node_config(overrides=overrides).config


def test_separate_roles() -> None:
    assert not config_of(*CONTROLLER_ONLY).is_broker
    assert not config_of(*BROKER_ONLY).is_controller


@pytest.mark.parametrize(
    ("overrides", "said"),
    [
        (["process.roles=server"], "process.roles = server: must be one of broker, controller"),
        ([*CONTROLLER_ONLY, "process.roles="], "process.roles must contain"),
        (["node.id=1", "broker.id=2"], "must be equal"),
        (["log.retention.ms=0"], "must not be 0"),
        (["log.roll.ms=0"], "log.roll.ms"),
        (["replica.fetch.wait.max.ms=40000"], "replica.socket.timeout.ms"),
        (["offsets.topic.compression.codec=5"], "must be one of 0 (none), 1 (gzip)"),
        (["group.consumer.session.timeout.ms=70000"], "group.consumer.max.session.timeout.ms"),
        (
            ["group.consumer.heartbeat.interval.ms=45000", "group.consumer.max.heartbeat.interval.ms=50000"],
            "must be below group.consumer.session.timeout.ms",
        ),
        (["group.share.delivery.count.limit=2", "group.share.min.delivery.count.limit=3"], "must not be above"),
        (["group.share.assignors=a,b"], "exactly one"),
        (["group.coordinator.rebalance.protocols=consumer"], "classic"),
        (["queued.max.request.bytes=100"], "must not be below"),
        (["max.connections.per.ip=0"], "exceptions"),
        (["max.connections.per.ip.overrides=host"], "NAME:VALUE"),
        (["max.connections.per.ip.overrides=host:x"], "HOST:COUNT"),
        (["max.connections.per.ip.overrides=h st:1"], "not a host name"),
        (["max.connections.per.ip.overrides=a:1;b:2"], "separated by commas, not by semicolons"),
        (["listeners=PLAINTEXT://a:1;CONTROLLER://b:2"], "separated by commas, not by semicolons"),
        (["listeners=PLAINTEXT://a:1 CONTROLLER://b:2"], "separated by commas, not by whitespace"),
        (["listener.security.protocol.map=A:SSL B:SSL"], "separated by commas, not by whitespace"),
        (["process.roles=broker;controller"], "separated by commas, not by semicolons"),
        (["controller.quorum.voters=1@a:1;2@b:2"], "separated by commas, not by semicolons"),
        (["log.dirs=/no-such/a;/no-such/b"], "directories are separated by commas"),
        (["log.dirs=/no-such/a: /no-such/b"], "directories are separated by commas"),
        (["connections.max.idle.ms=50"], "must be below connections.max.idle.ms"),
        (["cordoned.log.dirs=/elsewhere"], "not among log.dirs"),
        (["log.cleaner.threads=1000"], "1 MiB"),
        (["listeners=localhost:9092"], "must be NAME://HOST:PORT"),
        (["listeners=PLAINTEXT://localhost:70000"], "port must be from 0 to 65535"),
        (["listeners=OTHER://localhost:9092"], "add OTHER:PLAINTEXT to listener.security.protocol.map"),
        (["listeners=PLAINTEXT://a:1,PLAINTEXT://b:2"], "appears twice"),
        (["listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9092"], "share port 9092"),
        (["listeners="], "must not be empty"),
        (["listener.security.protocol.map=PLAINTEXT:NONE"], "must be one of PLAINTEXT"),
        (["advertised.listeners=OTHER://localhost:1"], "no security protocol"),
        (["advertised.listeners=PLAINTEXT://0.0.0.0:9092"], "advertised.listeners=PLAINTEXT://localhost:9092"),
        (["listeners=PLAINTEXT://0.0.0.0:9092"], "not an address that clients can connect to"),
        (["inter.broker.listener.name=INTERNAL"], "INTERNAL is not in listener.security.protocol.map"),
        (["inter.broker.listener.name=PLAINTEXT", "security.inter.broker.protocol=PLAINTEXT"], "mutually exclusive"),
        (["early.start.listeners=LATE"], "early.start.listeners"),
        ([*CONTROLLER_ONLY, "controller.quorum.voters=1:9093"], "ID@HOST:PORT"),
        ([*BROKER_ONLY, "controller.quorum.bootstrap.servers=localhost"], "HOST:PORT"),
        ([*CONTROLLER_ONLY, "controller.quorum.voters=7@localhost:9093"], "must contain node.id 1"),
        ([*CONTROLLER_ONLY, "listeners=OTHER://localhost:1,CONTROLLER://localhost:2",
          "listener.security.protocol.map=OTHER:PLAINTEXT,CONTROLLER:PLAINTEXT"], "OTHER is not there"),
        ([*CONTROLLER_ONLY, "listeners=PLAINTEXT://localhost:1"], "CONTROLLER is not in listeners"),
        ([*CONTROLLER_ONLY, "controller.quorum.voters="], "controller.quorum.bootstrap.servers must name"),
        ([*BROKER_ONLY, "controller.quorum.voters=2@localhost:9093"], "process.roles lacks controller"),
        ([*BROKER_ONLY, "listeners=PLAINTEXT://:1,CONTROLLER://:2"], "must not open"),
        ([*BROKER_ONLY, "controller.quorum.auto.join.enable=true"], "only for nodes with the role controller"),
        ([*BROKER_ONLY, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT"], "add CONTROLLER:PLAINTEXT"),
        (["controller.listener.names=CONTROLLER,PLAINTEXT"], "no listener is left for clients"),
    ],
)  # fmt: skip
def test_contradictions_are_errors(overrides: list[str], said: str) -> None:
    with pytest.raises(ConfigError) as caught:
        config_of(*overrides)
    assert said in str(caught.value)


def test_all_contradictions_are_reported_at_once() -> None:
    with pytest.raises(ConfigError) as caught:
        config_of("log.retention.ms=0", "queued.max.request.bytes=100")
    assert len(str(caught.value).splitlines()) == 2


def test_an_ipv4_and_an_ipv6_address_may_share_a_port() -> None:
    listeners = "PLAINTEXT://127.0.0.1:9092,OTHER://[::1]:9092,CONTROLLER://:9093"
    map_ = "PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT,CONTROLLER:PLAINTEXT"
    config = config_of(f"listeners={listeners}", f"listener.security.protocol.map={map_}")
    assert str(config.listeners[1]) == "OTHER://[::1]:9092"
    assert config.controller_listeners[0].host is None


def test_a_range_of_session_timeouts_with_nothing_in_it_is_warned_about() -> None:
    [warning] = load_node_config(overrides=["group.max.session.timeout.ms=5000"]).warnings
    assert warning.startswith("group.min.session.timeout.ms (6000) is above group.max.session.timeout.ms (5000)")


def test_assignors_of_ones_own_are_left_out() -> None:
    package = "org.apache.kafka.coordinator.group.assignor"
    config = load_node_config(overrides=[f"group.consumer.assignors={package}.RangeAssignor,com.example.Mine,uniform"])
    assert config.warnings == [
        "group.consumer.assignors: com.example.Mine is not supported, and members that ask for it are rejected; "
        "the assignors are "
        "uniform, range"
    ]
    assert served_assignors(config.config.group_consumer_assignors) == ("range", "uniform")
    assert served_assignors(["com.example.Mine"]) == SERVED_ASSIGNORS == tuple(ASSIGNORS)


def test_late_heartbeats_are_warned_about() -> None:
    warnings = load_node_config(overrides=["broker.heartbeat.interval.ms=5000"]).warnings
    assert "one late heartbeat" in warnings[0]


@pytest.mark.parametrize(
    ("override", "reason"),
    [
        ("super.users=User:admin", "authorizer"),
        ("allow.everyone.if.no.acl.found=true", "authorizer"),
        ("sasl.login.class=com.example.Login", "sasl-classes"),
        ("listener.name.external.plain.sasl.login.class=com.example.Login", "sasl-classes"),
        ("ssl.provider=BCFIPS", "security-providers"),
        ("listener.name.external.ssl.engine.factory.class=com.example.Factory", "tls-engine"),
        ("principal.builder.class=com.example.Builder", "principal-builder"),
        ("create.topic.policy.class.name=com.example.Policy", "policies"),
        ("alter.config.policy.class.name=com.example.Policy", "policies"),
        ("client.quota.callback.class=com.example.Callback", "quota-callback"),
        ("config.providers=file", "config-providers"),
    ],
)
def test_settings_that_would_weaken_security_or_durability_refuse_the_start(override: str, reason: str) -> None:
    key = override.partition("=")[0]
    with pytest.raises(ConfigError) as caught:
        config_of(override)
    lines = str(caught.value).splitlines()
    assert lines[0] == f"{key} (--override): {REFUSALS[reason]}"
    assert lines[-1].endswith(f"--insecure-ignore {key}")
    warnings = load_node_config(overrides=[override], insecure_ignore=[key]).warnings
    assert any(key in warning and "ignored as asked" in warning for warning in warnings)


STANDARD = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"


def test_an_authorizer_makes_its_settings_count() -> None:
    config, warnings = load_node_config(
        overrides=[STANDARD, "super.users=User:admin; User:CN=a,O=b;", "allow.everyone.if.no.acl.found= TRUE"]
    )
    assert warnings == []
    assert authorizer.has_authorizer(config) and authorizer.allows_without_acl(config)
    assert authorizer.super_users(config) == {"User:admin", "User:CN=a,O=b"}
    with pytest.raises(ConfigError, match="write User:admin"):
        config_of(STANDARD, "super.users=admin")


@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("kafka.security.authorizer.AclAuthorizer", f"Write {STANDARD}"),
        ("kafka.security.auth.SimpleAclAuthorizer", f"Write {STANDARD}"),
        ("com.example.Authorizer", "Java classes are not loaded"),
    ],
)
def test_other_authorizers_are_refused_with_the_one_that_there_is(name: str, said: str) -> None:
    with pytest.raises(ConfigError) as refusal:
        config_of(f"authorizer.class.name={name}")
    assert said in str(refusal.value) and STANDARD in str(refusal.value)


def test_an_authorizer_can_be_ignored() -> None:
    key = "authorizer.class.name"
    config, warnings = load_node_config(overrides=[STANDARD], insecure_ignore=[key])
    assert warnings == [f"{key} is ignored as asked; everyone who can connect can do everything"]
    assert not authorizer.has_authorizer(config)


def test_the_default_value_of_such_a_key_is_no_reason_to_refuse() -> None:
    assert load_node_config(overrides=["ssl.client.auth=none", "authorizer.class.name="]).warnings == []


def test_a_single_node_may_name_its_listener_as_it_likes() -> None:
    config = config_of("listeners=OTHER://:1", "listener.security.protocol.map=OTHER:PLAINTEXT,CONTROLLER:PLAINTEXT")
    assert config.inter_broker_listener_name == "OTHER"


def test_a_file_with_zookeeper_is_for_serve_alone(tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    file.write_text("broker.id=0\nzookeeper.connect=localhost:2181\n")
    with pytest.raises(ConfigError, match=r"only `barnabas serve` without --processes"):
        load_node_config(file)


@pytest.mark.parametrize(
    ("key", "similar"), [("num.partition", "num.partitions"), ("log.retention_ms", "log.retention.ms"), ("x", None)]
)
def test_a_misspelt_key_is_reported_with_a_suggestion(key: str, similar: str | None) -> None:
    warning = load_node_config(overrides=[f"{key}=1"]).warnings[0]
    assert warning == f"unknown key {key} (--override)" + (f"; did you mean {similar}?" if similar else "")


def test_a_disabled_cleaner_is_reported() -> None:
    warnings = load_node_config(overrides=["log.cleaner.enable=false"]).warnings
    assert warnings == [
        "log.cleaner.enable is false: compacted topics, including __consumer_offsets, grow without limit"
    ]
    assert not load_node_config(overrides=["log.cleanup.policy=compact"]).warnings


def test_a_listener_of_tls_needs_no_word_of_others() -> None:
    config = config_of("listeners=SSL://127.0.0.1:9292")
    assert [str(each) for each in config.broker_listeners] == ["SSL://127.0.0.1:9292"]
    assert config.inter_broker_listener_name == "SSL"


def test_protocols_ignored_before_tls_was_supported_stay_plain_text() -> None:
    map_ = "listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"
    config, warnings = load_node_config(overrides=[map_], insecure_ignore=["listener.security.protocol.map"])
    assert "listener PLAINTEXT is configured for SSL, but serves plaintext" in warnings[0]
    assert config.advertised_listeners[0].security_protocol == "PLAINTEXT"


def test_controllers_cannot_authenticate_with_credentials_that_only_their_leader_knows() -> None:
    of_controllers = (
        *("controller.listener.names=CONTROLLER", "sasl.mechanism.controller.protocol=SCRAM-SHA-512"),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
    )
    assert config_of(*of_controllers).is_controller
    with pytest.raises(
        ConfigError, match=r"this one and 2@other:9093 could never authenticate to each other: use PLAIN"
    ):
        config_of(
            *(*of_controllers, "node.id=1", "process.roles=broker,controller"),
            *(
                "listeners=PLAINTEXT://:9092,CONTROLLER://:9093",
                "controller.quorum.voters=1@localhost:9093,2@other:9093",
            ),
        )


def test_a_login_module_for_an_unknown_listener_is_reported() -> None:
    warnings = load_node_config(overrides=["sasl.jaas.config=secret"]).warnings
    assert warnings == ["sasl.jaas.config applies to no listener: write listener.name.NAME.MECHANISM.sasl.jaas.config"]


def test_ignoring_an_absent_setting_gets_a_warning() -> None:
    assert load_node_config(insecure_ignore=["ssl.client.auth"]).warnings == [
        "--insecure-ignore ssl.client.auth: there is nothing to ignore"
    ]


@pytest.mark.parametrize(
    ("key", "said"),
    [
        ("listener.name.INTERNAL.ssl.client.auth", "write listener.name.internal.ssl.client.auth"),
        ("listener.name.other.ssl.client.auth", "there is no listener with this name"),
        ("listener.name.internal.ssl.client.auth", None),
    ],
)
def test_a_setting_for_an_unknown_listener_is_reported(key: str, said: str | None) -> None:
    """Otherwise a user who requires certificates there would believe that the listener requires them."""
    names = ("listeners=INTERNAL://:1", "listener.security.protocol.map=INTERNAL:SSL,CONTROLLER:PLAINTEXT")
    warnings = load_node_config(overrides=[*names, f"{key}=required"]).warnings
    assert warnings == ([] if said is None else [f"{key} applies to no listener: {said}"])


def test_comma_separated_super_users_are_reported() -> None:
    warnings = load_node_config(overrides=[STANDARD, "super.users=User:CN=a,O=b;User:bob, User:admin"]).warnings
    assert warnings == ["super.users: User:bob, User:admin counts as one user; separate several with semicolons"]


def test_an_unsupported_authorizer_is_the_only_reported_error() -> None:
    """The settings that depend on it are not reported as errors."""
    with pytest.raises(ConfigError) as refusal:
        config_of("authorizer.class.name=kafka.security.authorizer.AclAuthorizer", "super.users=User:admin")
    assert "super.users" not in str(refusal.value)
