"""The data that a cluster is filled with, and its view through stock tools and clients."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from typing import Final

from confluent_kafka import KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    NewTopic,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from tests.support.kafka_tools import KafkaTools
from tests.support.librdkafka import Read, group_consumer, produce, read_topics
from tests.support.waiting import DEADLINE_S, poll, wait_until

TOPICS: Final = {"orders": 3, "compacted": 1, "settled": 2, "unfinished": 1}
NO_COORDINATOR_YET = (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_LOAD_IN_PROGRESS)
GROUPS: Final = {"billing": 40, "audit": 7}
"""With the offset of partition 0 of `orders`."""
ACLS: Final = (
    ("User:alice", ResourceType.TOPIC, "orders", ResourcePatternType.LITERAL, AclOperation.READ),
    ("User:alice", ResourceType.GROUP, "bill", ResourcePatternType.PREFIXED, AclOperation.ALL),
    ("User:bob", ResourceType.TOPIC, "*", ResourcePatternType.LITERAL, AclOperation.DESCRIBE_CONFIGS),
    ("User:CN=app, O=acme", ResourceType.TRANSACTIONAL_ID, "t", ResourcePatternType.LITERAL, AclOperation.WRITE),
)


def create(bootstrap: str, topics: dict[str, int], replication: int = 3, config: dict[str, str] | None = None) -> None:
    client = AdminClient({"bootstrap.servers": bootstrap})
    wanted = [NewTopic(name, count, replication, config=config or {}) for name, count in topics.items()]
    for future in client.create_topics(wanted).values():
        future.result(DEADLINE_S)


def fill(bootstrap: str, tools: KafkaTools, replication: int = 3) -> Producer:
    """Returns the producer of a transaction that is still open."""
    create(bootstrap, {"orders": 3, "settled": 2, "unfinished": 1}, replication, {"retention.ms": "-1"})
    create(bootstrap, {"compacted": 1}, replication, {"cleanup.policy": "compact", "segment.bytes": "1048576"})
    produce(bootstrap, "orders", [b"order %d" % number for number in range(300)])
    produce(bootstrap, "compacted", [b"value %d" % number for number in range(100)], keys=10)
    write_transactions(bootstrap, "settled", range(6))
    commit(bootstrap, GROUPS)
    client = AdminClient({"bootstrap.servers": bootstrap})
    bindings = [
        AclBinding(kind, name, pattern, principal, "*", operation, AclPermissionType.ALLOW)
        for principal, kind, name, pattern, operation in ACLS
    ]
    for created in client.create_acls(bindings).values():
        created.result(DEADLINE_S)
    credentials = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 8192)
    upsertion = UserScramCredentialUpsertion("alice", credentials, b"of alice", b"salt of alice")
    client.alter_user_scram_credentials([upsertion])["alice"].result(DEADLINE_S)
    for entity in ("--entity-type users --entity-name alice", "--entity-type clients --entity-default"):
        configure(bootstrap, tools, entity, "producer_byte_rate=1048576,request_percentage=150.5")
    configure(bootstrap, tools, "--entity-type users --entity-name b@d --entity-type clients --entity-name a/b", RATE)
    configure(bootstrap, tools, "--entity-type brokers --entity-name 1", "log.cleaner.threads=2")
    configure(bootstrap, tools, "--entity-type brokers --entity-default", "log.segment.delete.delay.ms=50000")
    opened = Producer({"bootstrap.servers": bootstrap, "transactional.id": "left-open"})
    opened.init_transactions(DEADLINE_S)
    opened.begin_transaction()
    opened.produce("unfinished", b"never committed")
    assert opened.flush(DEADLINE_S) == 0
    return opened


RATE: Final = "consumer_byte_rate=2048"


def configure(bootstrap: str, tools: KafkaTools, entity: str, change: str) -> None:
    line = f"--bootstrap-server {bootstrap} --alter {entity} --add-config {change}"
    done = tools.run("org.apache.kafka.tools.ConfigCommand", line.split())
    assert done.code == 0, done.text


def write_transactions(bootstrap: str, topic: str, numbers: range) -> None:
    """Every third one is aborted."""
    writer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "settled"})
    writer.init_transactions(DEADLINE_S)
    for number in numbers:
        writer.begin_transaction()
        writer.produce(topic, b"transaction %d" % number, partition=number % 2)
        assert writer.flush(DEADLINE_S) == 0  # An abort discards the records that have not been sent.
        if number % 3 == 2:
            writer.abort_transaction(DEADLINE_S)
        else:
            writer.commit_transaction(DEADLINE_S)


def commit(bootstrap: str, offsets: dict[str, int]) -> None:
    for group, offset in offsets.items():
        consumer = group_consumer(bootstrap, group)
        consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
        consumer.close()


def committed(bootstrap: str) -> dict[str, int]:
    """Waits for the coordinators, which a broker loads after it has reported that it is ready."""
    return {group: wait_until(partial(_positions, bootstrap, group), "a coordinator")[0].offset for group in GROUPS}


def _positions(bootstrap: str, group: str) -> list[TopicPartition] | None:
    with closing(group_consumer(bootstrap, group)) as consumer:
        try:
            return consumer.committed([TopicPartition("orders", 0)], timeout=DEADLINE_S)
        except KafkaException as error:
            if error.args[0].code() not in NO_COORDINATOR_YET:
                raise
            return None


def next_of(bootstrap: str, group: str) -> int:
    """Consumes as a member of the group, from its committed offsets. Returns the first offset in partition 0."""
    return wait_until(partial(_first_offsets, bootstrap, group), "a coordinator")[0]


def _first_offsets(bootstrap: str, group: str) -> list[int] | None:
    """Returns None if the coordinator has moved, as it may while the brokers of a cluster start."""
    with closing(group_consumer(bootstrap, group)) as consumer:
        consumer.subscribe(["orders"])
        while True:
            for message in consumer.consume(1, timeout=DEADLINE_S):
                if (error := message.error()) is not None:
                    assert error.code() in NO_COORDINATOR_YET, error
                    return None
                if message.partition() == 0:
                    return [message.offset()]


# ---- what tools list

_BOTH: Final = "org.apache.kafka.tools."
_LISTS: Final = {
    "topics": f"{_BOTH}TopicCommand --describe",
    "settings of topics": "org.apache.kafka.tools.ConfigCommand --describe --entity-type topics",
    "settings of broker 1": "org.apache.kafka.tools.ConfigCommand --describe --entity-type brokers --entity-name 1",
    "users": "org.apache.kafka.tools.ConfigCommand --describe --entity-type users",
    "clients": "org.apache.kafka.tools.ConfigCommand --describe --entity-type clients",
    "users and clients": "org.apache.kafka.tools.ConfigCommand --describe --entity-type users --entity-type clients",
    "ACLs": f"{_BOTH}AclCommand --list",
    "groups": f"{_BOTH}consumer.group.ConsumerGroupCommand --describe --all-groups",
    # Excludes the open transaction and its state, because it times out at some point.
    "end offsets": f"{_BOTH}GetOffsetShell --topic orders|compacted|settled|later",
}
_MOVING: Final = re.compile(r"\tLeader: \S+|\tIsr: \S*|\tElr: ?\S*|\tLastKnownElr: ?\S*|Dynamic configs for.*")


def _listed(bootstrap: str, tools: KafkaTools) -> dict[str, list[str]]:
    """Returns the lines of each tool, sorted, without the values that change with every election."""
    committed(bootstrap)  # Apache Kafka lists no groups until their coordinators are loaded.
    found = {}
    for name, line in _LISTS.items():
        main, *words = line.split()
        done = tools.run(main, ["--bootstrap-server", bootstrap, *words])
        assert done.code == 0, f"{name}: {done.text}"
        found[name] = sorted(filter(None, _clean(done.out.splitlines())))
    return found


def listed_by_barnabas(bootstrap: str, tools: KafkaTools) -> dict[str, list[str]]:
    """Checks that each topic is synced, which the old brokers do not do, and leaves that setting out."""
    found = _listed(bootstrap, tools)
    assert all("flush.messages=1," in line for line in found["topics"] if "Configs:" in line)
    return {**found, "topics": [line.replace("flush.messages=1,", "") for line in found["topics"]]}


def listed_by_kafka(bootstrap: str, tools: KafkaTools) -> dict[str, list[str]]:
    """Soon after a start, the tool can succeed on old brokers and list no groups, although it did a moment before."""
    return poll(
        partial(_listed, bootstrap, tools),
        lambda found: {line.split()[0] for line in found["groups"]} >= GROUPS.keys(),
        "the old brokers list all groups",
    )


def _clean(lines: list[str]) -> Iterator[str]:
    for line in lines:
        # A setting's synonyms also show the node's own properties file, which has changed.
        yield re.sub(r"\s+", " ", _MOVING.sub("", line)).replace("STATIC_BROKER_CONFIG", "").strip()


def records(bootstrap: str) -> dict[str, list[Read]]:
    found = read_topics(bootstrap, TOPICS, "read_committed")
    return {topic: sorted(reads, key=lambda each: each[:2]) for topic, reads in found.items()}
