"""Checks the information that users get about unauthorized topics, groups and transactions, and the order of errors."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from protocol.acls import Operation, PatternType, Permission, ResourceType
from tests.kafka.conformance.acls.acl_cases import Grant
from tests.kafka.conformance.acls.clients import Pair, Party
from tests.kafka.conformance.records import batch
from tests.kafka.conformance.test_streams_groups import holding
from tests.kafka.conformance.transactions import producer

pytestmark = pytest.mark.extended

Steps = Callable[[Party], None]
TOPIC, GROUP, CLUSTER, ID = (
    ResourceType.TOPIC,
    ResourceType.GROUP,
    ResourceType.CLUSTER,
    ResourceType.TRANSACTIONAL_ID,
)
UNKNOWN_ID = b"\7" * 16


def topics_by_name(p: Party) -> None:
    seen, hidden = p.admin.create("seen"), p.admin.create("hidden")
    guest = p.guest(Grant(Operation.DESCRIBE, TOPIC, seen[0]))
    named = [{"name": name} for name in (seen[0], hidden[0], p.admin.name("none"))]
    for creates in (False, True):
        guest.ask("Metadata", 12, topics=named, allow_auto_topic_creation=creates)
        guest.ask("Metadata", 0, topics=named, allow_auto_topic_creation=creates)
    guest.ask("Metadata", 12, topics=[{"topic_id": topic_id} for topic_id in (seen[1], hidden[1], UNKNOWN_ID)])
    guest.ask("Metadata", 0, topics=named[1:2])
    guest.ask("DescribeTopicPartitions", 0, topics=named[:2], response_partition_limit=1)


def all_topics(p: Party) -> None:
    seen, _ = p.admin.create("seen"), p.admin.create("hidden")
    guest = p.guest(Grant(Operation.READ, TOPIC, seen[0]))
    for version in (0, 9, 13):
        guest.ask("Metadata", version, topics=None if version else [], include_topic_authorized_operations=True)
    guest.ask("DescribeTopicPartitions", 0, topics=[])


def new_topics(p: Party) -> None:
    prefix = p.admin.name("mine")
    guest = p.guest(
        Grant(Operation.CREATE, TOPIC, prefix, PatternType.PREFIXED),
        Grant(Operation.DESCRIBE, TOPIC, p.admin.name(""), PatternType.PREFIXED),
        Grant(Operation.DESCRIBE_CONFIGS, TOPIC, f"{prefix}2"),
    )
    names = (f"{prefix}1", f"{prefix}2", p.admin.name("theirs"), "__cluster_metadata")
    topics = [{"name": name, "num_partitions": 1, "replication_factor": 1} for name in (*names, f"{prefix}3")]
    guest.ask("CreateTopics", 7, topics=[*topics, topics[-1]])
    guest.ask("CreateTopics", 7, topics=topics[:1])
    answer = guest.quietly("Metadata", 12, topics=[{"name": names[2]}, {"name": f"{prefix}4"}])
    guest.note(
        "created by asking", sorted((each["name"], each["error_code"] in (0, 3, 5)) for each in answer["topics"])
    )


def deleted_topics(p: Party) -> None:
    mine, seen, hidden = (p.admin.create(name) for name in ("mine", "seen", "hidden"))
    guest = p.guest(
        Grant(Operation.DELETE, TOPIC, mine[0]),
        Grant(Operation.DESCRIBE, TOPIC, seen[0]),
        Grant(Operation.DESCRIBE, TOPIC, p.admin.name("none")),
    )
    by_name = [{"name": name} for name in (seen[0], hidden[0], p.admin.name("none"), p.admin.name("nothing"))]
    by_id = [{"topic_id": topic_id} for topic_id in (seen[1], hidden[1], UNKNOWN_ID, mine[1])]
    guest.ask("DeleteTopics", 6, topics=by_name)
    guest.ask("DeleteTopics", 6, topics=by_id)
    guest.ask("DeleteTopics", 5, topic_names=[hidden[0], p.admin.name("none")])


def denials_come_first(p: Party) -> None:
    name, _ = p.admin.create("t")
    guest = p.guest(
        Grant(Operation.ALL, TOPIC, p.admin.name(""), PatternType.PREFIXED),
        Grant(Operation.WRITE, TOPIC, name, permission=Permission.DENY),
        Grant(Operation.READ, TOPIC, p.admin.name("t"), PatternType.PREFIXED, Permission.DENY),
    )
    guest.ask("Metadata", 12, topics=[{"name": name}], include_topic_authorized_operations=True)
    data = [{"index": 0, "records": batch(b"a")}]
    guest.ask("Produce", 12, acks=1, timeout_ms=1000, topic_data=[{"name": name, "partition_data": data}])
    partitions = [{"partition_index": 0, "timestamp": -1}]
    guest.ask("ListOffsets", 7, replica_id=-1, topics=[{"name": name, "partitions": partitions}])


def writing(p: Party) -> None:
    mine, theirs = p.admin.create("mine"), p.admin.create("theirs")
    guest = p.guest(Grant(Operation.WRITE, TOPIC, mine[0]))

    def topics(*chosen: tuple[str, bytes], records: bytes | None = None) -> list[dict[str, object]]:
        data = [{"index": index, "records": records or batch(b"a")} for index in (0, 7)]
        return [{"name": name, "topic_id": topic_id, "partition_data": data} for name, topic_id in chosen]

    none = p.admin.name("none"), UNKNOWN_ID
    for version in (12, 13):
        guest.ask("Produce", version, acks=1, timeout_ms=1000, topic_data=topics(mine, theirs, none))
    guest.ask("Produce", 12, acks=5, timeout_ms=1000, topic_data=topics(mine, theirs))
    # The batch's attributes decide, not the request's fields.
    transactional = batch(b"a", producer_id=1, producer_epoch=0, base_sequence=0, is_transactional=True)
    for transactional_id in (None, "x"):
        guest.ask(
            "Produce",
            11,
            transactional_id=transactional_id,
            acks=1,
            timeout_ms=1000,
            topic_data=topics(mine, records=transactional),
        )
    guest.ask("Produce", 11, transactional_id="x", acks=1, timeout_ms=1000, topic_data=topics(mine))


def reading(p: Party) -> None:
    mine, theirs = p.admin.create("mine"), p.admin.create("theirs")
    guest = p.guest(Grant(Operation.READ, TOPIC, mine[0]))

    def topics(*chosen: tuple[str, bytes]) -> list[dict[str, object]]:
        data = [{"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1000}]
        return [{"topic": name, "topic_id": topic_id, "partitions": data} for name, topic_id in chosen]

    none = p.admin.name("none"), UNKNOWN_ID
    for version in (12, 13):
        first = guest.ask("Fetch", version, max_bytes=1000, topics=topics(mine, theirs, none), session_epoch=0)
        session = {"session_id": first["session_id"], "session_epoch": 1}
        guest.ask("Fetch", version, max_bytes=1000, topics=[], **session)
        replica = {"replica_id": 1, "replica_state": {"replica_id": 1, "replica_epoch": -1}}
        guest.ask("Fetch", version, max_bytes=1000, topics=topics(mine, none), session_epoch=-1, **replica)


def groups_and_offsets(p: Party) -> None:
    seen, hidden = p.admin.create("seen"), p.admin.create("hidden")
    groups = [p.admin.name(name) for name in ("mine", "theirs")]

    def topics(*chosen: tuple[str, bytes], **partition: int) -> list[dict[str, object]]:
        place = {"partition_index": 0, **partition}
        return [{"name": name, "topic_id": topic_id, "partitions": [place]} for name, topic_id in chosen]

    for group in groups:
        p.admin.quietly("OffsetCommit", group_id=group, topics=topics(seen, hidden, committed_offset=5))
    guest = p.guest(Grant(Operation.READ, GROUP, groups[0]), Grant(Operation.READ, TOPIC, seen[0]))
    none = p.admin.name("none"), UNKNOWN_ID
    for version in (9, 10):
        asked = [
            {"name": name, "topic_id": topic_id, "partition_indexes": [0]} for name, topic_id in (seen, hidden, none)
        ]
        everything = [{"group_id": group, "topics": None} for group in groups]
        guest.ask("OffsetFetch", version, groups=everything)
        guest.ask("OffsetFetch", version, groups=[{"group_id": group, "topics": asked} for group in groups])
        guest.ask("OffsetCommit", version, group_id=groups[0], topics=topics(seen, hidden, none, committed_offset=6))
    guest.ask("ListGroups", 5)
    guest.ask("DescribeGroups", 5, groups=groups, include_authorized_operations=True)
    unnamed = [{"name": name, "partitions": [{"partition_index": 0}]} for name, _ in (seen, hidden)]
    guest.ask("OffsetDelete", 0, group_id=groups[0], topics=unnamed)
    guest.ask("DeleteGroups", 2, groups_names=groups)
    guest.ask("FindCoordinator", 4, key_type=0, coordinator_keys=groups)
    guest.ask("FindCoordinator", 3, key_type=0, key=groups[1])


def transactions(p: Party) -> None:
    seen, hidden = p.admin.create("seen"), p.admin.create("hidden")
    mine, theirs = (producer(p.admin, p.admin.name(name)) for name in ("mine", "theirs"))
    guest = p.guest(Grant(Operation.WRITE, ID, mine["transactional_id"]), Grant(Operation.WRITE, TOPIC, seen[0]))
    for who in (mine, theirs):
        asked = [{"name": name, "partitions": [0]} for name in (seen[0], hidden[0], p.admin.name("none"))]
        fields = {f"v3_and_below_{name}": value for name, value in who.items()}
        guest.ask("AddPartitionsToTxn", 3, **fields, v3_and_below_topics=asked)
        guest.ask("AddPartitionsToTxn", 3, **fields, v3_and_below_topics=asked[:1])
    ids = [who["transactional_id"] for who in (mine, theirs)]
    guest.ask("DescribeTransactions", 0, transactional_ids=[*ids, "none"])
    guest.ask("ListTransactions", 0)
    guest.ask("InitProducerId", 4, transactional_id=None, transaction_timeout_ms=1000)


def configurations(p: Party) -> None:
    seen, hidden = p.admin.create("seen"), p.admin.create("hidden")
    guest = p.guest(Grant(Operation.ALTER_CONFIGS, TOPIC, seen[0]))
    resources = [(2, seen[0]), (2, hidden[0]), (2, p.admin.name("none")), (4, "1"), (4, ""), (32, "g"), (16, "m")]
    named = [{"resource_type": kind, "resource_name": name} for kind, name in resources]
    keys = {"configuration_keys": ["retention.ms"]}
    guest.ask("DescribeConfigs", 4, resources=[{**each, **keys} for each in (*named, {**named[3], "resource_type": 8})])
    configs = {"configs": [{"name": "retention.ms", "value": "1000"}]}
    for api in ("IncrementalAlterConfigs", "AlterConfigs"):
        guest.ask(api, 1, resources=[{**each, **configs} for each in named[:3]])
    logger = {"name": "root", "value": "INFO"}
    guest.ask("IncrementalAlterConfigs", 1, resources=[{**named[3], "resource_type": 8, "configs": [logger]}])


def acls(p: Party) -> None:
    entry = {
        "resource_type": TOPIC,
        "resource_name": p.admin.name("t"),
        "resource_pattern_type": PatternType.LITERAL,
        "principal": "User:alice",
        "host": "*",
        "operation": Operation.READ,
        "permission_type": Permission.ALLOW,
    }
    asked = {
        "resource_type_filter": 1,
        "resource_name_filter": entry["resource_name"],
        "pattern_type_filter": 2,
        "principal_filter": "User:alice",
        "host_filter": None,
        "operation": 1,
        "permission_type": 1,
    }
    guest = p.guest(Grant(Operation.ALTER, CLUSTER))
    wrong = (
        {"resource_name": ""},
        {"resource_type": CLUSTER},
        {"resource_type": 99},
        {"principal": "alice"},
        {"principal": ""},
    )
    guest.ask("CreateAcls", 3, creations=[entry, entry])
    for each in wrong:
        guest.ask("CreateAcls", 3, creations=[{**entry, **each}])
    p.admin.settle()
    guest.ask("DescribeAcls", 3, **asked)
    guest.ask("DescribeAcls", 3, **{**asked, "operation": 99})
    unknown = [{**asked, name: 99} for name in ("resource_type_filter", "pattern_type_filter", "operation")]
    guest.ask("DeleteAcls", 3, filters=[*unknown, {**asked, "host_filter": "1.1.1.1"}, asked, asked])
    guest.ask("DeleteAcls", 3, filters=[asked])


def acls_of_kinds_that_only_filters_have(p: Party) -> None:
    entry = {
        "resource_type": TOPIC,
        "resource_name": p.admin.name("odd"),
        "resource_pattern_type": PatternType.LITERAL,
        "principal": "User:alice",
        "host": "*",
        "operation": Operation.READ,
        "permission_type": Permission.ALLOW,
    }
    guest = p.guest(Grant(Operation.ALTER, CLUSTER))
    for field in ("resource_pattern_type", "operation", "permission_type"):
        guest.ask("CreateAcls", 3, creations=[{**entry, field: 1}])


def many_filters_for_all_acls(p: Party) -> None:
    any_acl = {
        "resource_type_filter": 1,
        "resource_name_filter": None,
        "pattern_type_filter": 1,
        "principal_filter": None,
        "operation": 1,
        "permission_type": 1,
    }
    guest = p.guest(Grant(Operation.ALTER, CLUSTER))
    for count in (20, 21):
        filters = [{**any_acl, "host_filter": f"192.0.2.{number}"} for number in range(count)]
        guest.ask("DeleteAcls", 3, filters=filters)


def internal_topics_of_streams(p: Party) -> None:
    """The broker creates them only for an authorized member."""
    source, changelog = p.admin.create("source")[0], p.admin.name("changelog")
    reading = Grant(Operation.READ, GROUP), Grant(Operation.DESCRIBE, TOPIC)
    subtopology = {"subtopology_id": "0", "source_topics": [source], "state_changelog_topics": [{"name": changelog}]}
    joining = {"group_id": p.admin.name("g"), "member_id": "m", "rebalance_timeout_ms": 30000, **holding()}
    joining["topology"] = {"subtopologies": [subtopology]}
    p.guest(*reading).ask("StreamsGroupHeartbeat", 1, **joining)
    creator = p.guest(*reading, Grant(Operation.CREATE, TOPIC, changelog))
    creator.ask("Metadata", 12, topics=[{"name": changelog}], allow_auto_topic_creation=False)
    creator.ask("StreamsGroupHeartbeat", 1, **joining)
    p.admin.await_topic(changelog)


CASES: tuple[tuple[str, Steps], ...] = (
    ("Metadata", topics_by_name),
    ("Metadata", all_topics),
    ("CreateTopics", new_topics),
    ("DeleteTopics", deleted_topics),
    ("Metadata", denials_come_first),
    ("Produce", writing),
    ("Fetch", reading),
    ("OffsetFetch", groups_and_offsets),
    ("AddPartitionsToTxn", transactions),
    ("DescribeConfigs", configurations),
    ("CreateAcls", acls),
    ("CreateAcls", acls_of_kinds_that_only_filters_have),
    ("DeleteAcls", many_filters_for_all_acls),
    ("StreamsGroupHeartbeat", internal_topics_of_streams),
)


@pytest.mark.parametrize("number", range(len(CASES)), ids=[steps.__name__ for _, steps in CASES])
def test_silence(number: int, authorized: Pair) -> None:
    api, steps = CASES[number]
    authorized.compare(api, steps.__name__, steps, f"127.2.{number}.1")
