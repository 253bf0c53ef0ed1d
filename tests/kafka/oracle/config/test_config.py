"""Compares the table of keys, the parsing of .properties files and the checks between keys with Apache Kafka's."""

from __future__ import annotations

import base64
from pathlib import Path

import pytest

from config.checks import relation_problems
from config.definition import ConfigError, ConfigKey, Type, format_value
from config.keys import BROKER_KEYS, CLIENT_METRICS_KEYS, GROUP_KEYS, OWN_KEYS, TOPIC_KEYS
from config.node_config import NodeConfig
from config.property_file import read_properties
from config.property_text import parse_properties
from tests.support.kafka_tools import run_java

pytestmark = pytest.mark.long

TABLES = {"broker": BROKER_KEYS, "topic": TOPIC_KEYS, "group": GROUP_KEYS, "client-metrics": CLIENT_METRICS_KEYS}

COMBINED = """
process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
"""
CONTROLLER = """
process.roles=controller
node.id=1
controller.listener.names=CONTROLLER
controller.quorum.voters=1@localhost:9093
listeners=CONTROLLER://localhost:9093
"""
BROKER = """
process.roles=broker
node.id=2
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://localhost:9092
"""

# Lines added to one of the files above; a key set twice has its last value.
VARIANTS = {
    COMBINED: [
        "",
        "node.id=",
        "broker.id=1",
        "broker.id=2",
        "process.roles=server",
        "process.roles=broker,controller,broker",
        "log.retention.ms=0",
        "log.retention.ms=-1",
        "log.retention.ms=-7",
        "log.retention.minutes=3",
        "log.retention.hours=5",
        "log.retention.hours=0",
        "log.roll.ms=0",
        "log.roll.hours=3",
        "log.roll.jitter.ms=-1",
        "log.flush.interval.ms=7",
        "log.flush.scheduler.interval.ms=9",
        "log.dir=/tmp/a,/tmp/b",
        "log.dir=/tmp/a\nlog.dirs=/tmp/b, /tmp/c",
        "log.dirs=",
        "log.dirs=/tmp/a,,/tmp/b",
        "replica.fetch.wait.max.ms=40000",
        "replica.fetch.wait.max.ms=30000",
        "group.consumer.session.timeout.ms=70000",
        "group.consumer.heartbeat.interval.ms=45000\ngroup.consumer.max.heartbeat.interval.ms=50000",
        "group.consumer.min.assignment.interval.ms=2000",
        "group.share.delivery.count.limit=2\ngroup.share.min.delivery.count.limit=3",
        "group.share.max.record.lock.duration.ms=30000\ngroup.share.record.lock.duration.ms=31000",
        "group.share.max.share.sessions=100",
        "group.share.assignors=a,b",
        "group.streams.num.standby.replicas=3",
        "group.coordinator.rebalance.protocols=consumer",
        "group.coordinator.rebalance.protocols=classic,other",
        "queued.max.request.bytes=100",
        "queued.max.request.bytes=104857600",
        "max.connections.per.ip=0",
        "max.connections.per.ip=0\nmax.connections.per.ip.overrides=127.0.0.1:5",
        "max.connections.per.ip.overrides=127.0.0.1:x",
        "connections.max.idle.ms=100",
        "connections.max.idle.ms=101",
        "connections.max.idle.ms=-1",
        "cordoned.log.dirs=/elsewhere",
        "cordoned.log.dirs=*",
        "cordoned.log.dirs=*,/tmp/kafka-logs",
        "cordoned.log.dirs=/tmp/kafka-logs",
        "log.cleaner.threads=1000",
        "log.cleaner.threads=0",
        "log.cleanup.policy=compact,delete",
        "log.cleanup.policy=",
        "log.cleanup.policy=remove",
        "compression.type=lz4",
        "compression.type=none",
        "compression.gzip.level=0",
        "compression.gzip.level=-1",
        "compression.zstd.level=22",
        "log.cleaner.min.cleanable.ratio=0.1f",
        "log.cleaner.min.cleanable.ratio=2",
        "log.segment.bytes=1000000",
        "num.partitions=+3",
        "num.partitions=3.0",
        "num.partitions=0x3",
        "auto.create.topics.enable=TRUE ",
        "auto.create.topics.enable=yes",
        "offsets.topic.replication.factor=40000",
        "listeners=localhost:9092",
        "listeners=PLAINTEXT://:9092,CONTROLLER://:9093",
        "listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093",
        "listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://:9093\nadvertised.listeners=PLAINTEXT://h:1",
        "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9092",
        "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://[::1]:9092",
        "listeners=PLAINTEXT://localhost:0,CONTROLLER://localhost:0",
        "listeners=PLAINTEXT://a:1,PLAINTEXT://b:2,CONTROLLER://:9093",
        "listeners=plaintext://a:1,CONTROLLER://:9093",
        "listeners=OTHER://a:1,CONTROLLER://:9093",
        "listeners=PLAINTEXT://a:1",
        "listeners=CONTROLLER://:9093",
        "advertised.listeners=PLAINTEXT://0.0.0.0:9092",
        "advertised.listeners=PLAINTEXT://h:1,CONTROLLER://h:2",
        "advertised.listeners=CONTROLLER://0.0.0.0:9093,PLAINTEXT://h:1",
        "advertised.listeners=SSL://h:1",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "listener.security.protocol.map=PLAINTEXT:NONE,CONTROLLER:PLAINTEXT",
        "listener.security.protocol.map=PLAINTEXT:plaintext,controller:Plaintext",
        "listener.security.protocol.map= PLAINTEXT : PLAINTEXT , CONTROLLER:PLAINTEXT,",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT;CONTROLLER:PLAINTEXT",
        "listener.security.protocol.map=",
        "listeners=PLAINTEXT://localhost:9092 ,\t CONTROLLER://localhost:9093 ",
        "listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093,",
        "listeners=PLAINTEXT://localhost:9092;CONTROLLER://localhost:9093",
        "listeners=PLAINTEXT://localhost:9092 CONTROLLER://localhost:9093",
        "listeners=PLAINTEXT://localhost:09092,CONTROLLER://localhost:9093",
        "listeners=PLAINTEXT://localhost,CONTROLLER://localhost:9093",
        "listeners=PLAINTEXT://localhost:9092/,CONTROLLER://localhost:9093",
        "listeners=PLAINTEXT://local_host:9092,CONTROLLER://localhost:9093",
        "listeners=PLAINTEXT://localhost:99999,CONTROLLER://localhost:9093",
        "listeners=PLAINTEXT:// localhost:9092,CONTROLLER://localhost:9093",
        "listeners=PLAINTEXT://*:9092,CONTROLLER://localhost:9093",
        "listeners=",
        "advertised.listeners=",
        "advertised.listeners=PLAINTEXT://h:1,",
        "advertised.listeners=plaintext://H:1",
        "advertised.listeners=PLAINTEXT://h",
        "advertised.listeners=PLAINTEXT://:9092",
        "advertised.listeners=PLAINTEXT://h:0",
        "process.roles= broker , controller ",
        "process.roles=Broker,Controller",
        "process.roles=broker controller",
        "process.roles=",
        "node.id=01",
        "node.id=-1",
        "controller.listener.names=controller",
        "controller.listener.names= CONTROLLER ,",
        "controller.quorum.voters= 1@localhost:9093 , 2@other:9093 ",
        "controller.quorum.voters=1@localhost:9093,",
        "controller.quorum.voters=1@[::1]:9093",
        "controller.quorum.voters=1@localhost:9093,1@other:9093",
        "controller.quorum.voters=1@0.0.0.0:0",
        "controller.quorum.voters=1@localhost:99999",
        "controller.quorum.bootstrap.servers=localhost:9093,",
        "controller.quorum.bootstrap.servers=PLAINTEXT://localhost:9093",
        "controller.quorum.bootstrap.servers=localhost:99999",
        "max.connections.per.ip.overrides= 127.0.0.1 : 5 ,",
        "max.connections.per.ip.overrides=127.0.0.1:-1",
        "max.connections.per.ip.overrides=[::1]:5",
        "max.connections.per.ip.overrides=::1:5",
        "max.connections.per.ip.overrides=127.0.0.1=5",
        "early.start.listeners=controller",
        "log.dirs= /tmp/b , /tmp/c ",
        "log.dirs=/tmp/b,/tmp/c,",
        "log.dirs=/tmp/b,/tmp/b",
        "log.dirs=/tmp/b;/tmp/c",
        "log.dirs=/tmp/b:/tmp/c",
        "log.dir=",
        "metadata.log.dir=",
        "log.retention.ms=",
        "log.retention.hours=-1",
        "log.retention.minutes=0",
        "log.retention.ms=null",
        "log.roll.jitter.hours=1",
        "offsets.topic.compression.codec=4",
        "offsets.topic.compression.codec=5",
        "share.coordinator.state.topic.compression.codec=-1",
        "group.max.session.timeout.ms=5000",
        "inter.broker.listener.name=",
        "inter.broker.listener.name=INTERNAL",
        "inter.broker.listener.name=PLAINTEXT",
        "inter.broker.listener.name=plaintext",
        "inter.broker.listener.name=PLAINTEXT\nsecurity.inter.broker.protocol=PLAINTEXT",
        "early.start.listeners=CONTROLLER",
        "early.start.listeners=LATE",
        "controller.quorum.bootstrap.servers=",
        "controller.quorum.bootstrap.servers=localhost",
        "controller.quorum.bootstrap.servers=[::1]:9093,host:1",
        "controller.quorum.voters=1@localhost:9093",
        "controller.quorum.voters=2@localhost:9093",
        "controller.quorum.voters=1:9093",
        "controller.quorum.voters=1@localhost",
        "controller.listener.names=CONTROLLER,PLAINTEXT",
        "controller.listener.names=",
        "broker.heartbeat.interval.ms=9000",
        "transaction.state.log.min.isr=0",
        "share.coordinator.append.linger.ms=-2",
        "no.such.key=1",
        "# comment \\\n!\nbroker.rack : a\\\n   b\\u00e4\\t\\:c",
        "broker.rack=\\u00zz",
        "broker.rack\\ with=\\= x\\",
    ],
    CONTROLLER: [
        "",
        "controller.quorum.voters=",
        "controller.quorum.voters=7@localhost:9093",
        "listeners=CONTROLLER://:1,OTHER://:2\nlistener.security.protocol.map=OTHER:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "listeners=PLAINTEXT://:1",
        "inter.broker.listener.name=CONTROLLER",
        "listeners=CONTROLLER://0.0.0.0:9093",
        "controller.quorum.auto.join.enable=true",
    ],
    BROKER: [
        "",
        "controller.quorum.voters=2@localhost:9093",
        "controller.quorum.voters=1@localhost:9093",
        "controller.quorum.bootstrap.servers=",
        "listeners=PLAINTEXT://:1,CONTROLLER://:2",
        "controller.quorum.auto.join.enable=true",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT",
        "cordoned.log.dirs=/elsewhere",
    ],
}

# Intended differences: a setting that would fail a moment later is rejected at once, and an unambiguous one is
# accepted.
DIFFERENT = {
    "listeners=PLAINTEXT://localhost:99999,CONTROLLER://localhost:9093",
    "max.connections.per.ip.overrides=127.0.0.1:-1",
    "controller.listener.names=controller",
    "early.start.listeners=controller",
    "inter.broker.listener.name=",
}

TEXTS = [file + lines + "\n" for file, variants in VARIANTS.items() for lines in variants]


def test_the_table_is_that_of_apache_kafka() -> None:
    compared = 0
    for line in run_java("ConfigFacts", ["table"]).splitlines():
        table, name, *theirs, is_internal = line.split("\t")
        key = TABLES[table].get(name)
        if key is None:
            assert is_internal == "true", f"{name} is missing"
            continue
        assert facts_of(key, theirs[2]) == theirs, name
        assert key.internal == (is_internal == "true"), name
        compared += 1
    assert compared >= 340 + 33 + 17 + 3


def facts_of(key: ConfigKey, their_validator: str) -> list[str]:
    default = "null" if key.default_text is None else key.default_text
    # Apache Kafka checks that a list is not empty, but does not document it.
    allows = "" if key.allows == "not empty" else key.allows
    if "$" in their_validator or "@" in their_validator:
        allows = their_validator  # a validator without a description
    return [key.type.name, default, allows, key.importance, key.update_mode.value]


def test_files_are_validated_as_in_apache_kafka() -> None:
    stdin = "\n".join(base64.b64encode(text.encode("latin-1")).decode() for text in TEXTS)
    theirs = run_java("ConfigFacts", ["judge"], stdin.encode()).splitlines()
    assert len(theirs) == len(TEXTS)
    differences = {
        text.splitlines()[-1]: f"{text}  theirs: {their[:300]}\n  ours: {our[:300]}"
        for text, their in zip(TEXTS, theirs, strict=True)
        if not same(our := judge(text), their)
    }
    assert differences.keys() == DIFFERENT, "\n".join(differences.values())


# Spellings that people use, and some that they should not.
SPELLINGS = {
    Type.BOOLEAN: ["TRUE", " true\\t", "False", "yes", "1", "on", "", "t"],
    Type.INT: [" 7 ", "+7", "007", "7.0", "1e3", "1_000", "1,000", "0x10", "10k", "", "-1", "0", "2147483648"],
    Type.SHORT: [" 3 ", "+3", "03", "3.0", "", "-1", "0", "32768"],
    Type.LONG: [" 7 ", "+7", "007", "7L", "1e3", "1_000", "1GB", "", "-1", "0", "9223372036854775808"],
    Type.DOUBLE: [" 0.5 ", ".5", "5e-1", "0.5d", "0,5", "50%", "", "0", "1", "Infinity", "-1"],
    Type.STRING: [" a ", "a b", "", "A", "None", "NULL", "plaintext", "GZIP", "LZ4", "createtime"],
    Type.LIST: ["a, b", "a,,b", ",a", "a,", ",", "", " ", "a;b", "a b", "DELETE", "compact , delete", "a,a"],
}

# Java classes, which are not loaded: the name is either not checked, or checked at startup.
CLASSES = {
    "group.consumer.assignors",
    "group.share.assignors",
    "group.streams.assignors",
    "replica.selector.class",
}
TAKEN = {*DIFFERENT, "group.streams.rack.aware.assignment.tags=a,a"}
"""A duplicate value in a file does no harm."""


def test_every_key_accepts_the_same_spellings_as_apache_kafka() -> None:
    asked = [
        (name, spelling, f"{COMBINED}{name}={spelling}\n")
        for name, key in BROKER_KEYS.items()
        if key.type in SPELLINGS and name not in OWN_KEYS | CLASSES
        for spelling in [*SPELLINGS[key.type], *([key.default_text.lower()] if key.default_text else [])]
    ]
    stdin = "\n".join(f"{base64.b64encode(text.encode()).decode()} {name}" for name, _, text in asked)
    theirs = run_java("ConfigFacts", ["value"], stdin.encode()).splitlines()
    differences = [
        f"{name}={spelling}  theirs: {shown(their)}  ours: {shown(our)}"
        for (name, spelling, text), their in zip(asked, theirs, strict=True)
        if f"{name}={spelling}" not in TAKEN and not same(our := value_of(text, name), their)
    ]
    assert not differences, "\n".join(differences)


def value_of(text: str, name: str) -> str:
    try:
        config = NodeConfig({entry.key: entry.value for entry in parse_properties(text)})
        problems = relation_problems(config)
    except ConfigError as error:
        return f"refused\t{error}"
    text_of_value = format_value(config.value(name))
    return f"refused\t{problems}" if problems else f"ok\t{quoted('null' if text_of_value is None else text_of_value)}"


def shown(answer: str) -> str:
    kind, _, text = answer.partition("\t")
    return f"{kind} {base64.b64decode(text).decode('utf-16-be')!r}" if kind == "ok" else answer[:200]


def test_we_know_how_apache_kafka_decodes_a_properties_file(tmp_path: Path) -> None:
    """Needed to find Kafka's directories: it reads ISO-8859-1, regardless of the file's encoding."""
    file = tmp_path / "server.properties"
    for name in ("Málaga", "Öffentlich", "データ", "\u00a0/x", "😀"):
        for encoding in ("utf-8", "latin-1"):
            file.write_bytes(f"{COMBINED}log.dirs=/data/{name}\n".encode(encoding, "ignore"))
            asked = f"{base64.b64encode(file.read_bytes()).decode()} log.dirs"
            [entry] = [entry for entry in read_properties(file) if entry.key == "log.dirs"]
            ours = entry.value if entry.as_latin_1 is None else entry.as_latin_1
            assert run_java("ConfigFacts", ["value"], asked.encode()).rstrip("\n") == f"ok\t{quoted(ours)}", name


def same(our: str, their: str) -> bool:
    return our == their or (our.startswith("refused") and their.startswith("refused"))


def judge(text: str) -> str:
    try:
        entries = {entry.key: entry.value for entry in parse_properties(text)}
        config = NodeConfig(entries)
        problems = relation_problems(config)
    except ConfigError as error:
        return f"refused\t{error}"
    if problems:
        return f"refused\t{problems}"
    fields = [
        "ok",
        f"[{', '.join(config.log_dirs)}]",
        str(config.log_retention_ms),
        str(config.log_roll_ms),
        str(config.log_flush_interval_ms),
        config.inter_broker_listener_name,
        *(f"{quoted(key)}={quoted(value)}" for key, value in sorted(entries.items())),
    ]
    return "\t".join(fields)


def quoted(text: str) -> str:
    return base64.b64encode(text.encode("utf-16-be")).decode()
