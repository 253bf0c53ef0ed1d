"""What this broker answers differently on purpose, each with the reason; docs/differences.md is written from here."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.conformance.cases import Case

DOCUMENT = Path(__file__).resolve().parents[2] / "docs" / "differences.md"


def anything(_: Any) -> bool:
    return True


def is_(*values: Any) -> Callable[[Any], bool]:
    return lambda value: value in values


@dataclass(frozen=True)
class Difference:
    """Cases and places are regular expressions over `Case.id` and the path of a value."""

    api: str
    cases: str
    places: str
    what: str
    reason: str
    kafka: Callable[[Any], bool] = anything
    here: Callable[[Any], bool] = anything
    unshown: str = ""
    """Why no case shows it."""

    def covers(self, case: Case, where: str, expected: Any, actual: Any) -> bool:
        return (
            self.api in ("every API", case.api)
            and re.search(self.cases, case.id) is not None
            and re.search(self.places, where) is not None
            and self.kafka(expected)
            and self.here(actual)
        )


DIFFERENCES: tuple[Difference, ...] = (
    Difference(
        "every API",
        "",
        r"error_message$",
        "More errors come with a message.",
        "Apache Kafka often sends the code alone; a text helps people.",
        kafka=is_(None, ""),
        here=is_("a text"),
    ),
    Difference(
        "Produce",
        "wrong_attributes|garbage_inside|wrong_sizes",
        r"error_code$",
        "Records that cannot be decompressed or parsed, and unknown codecs, are INVALID_RECORD.",
        "Apache Kafka fails on them and answers UNKNOWN_SERVER_ERROR.",
        kafka=is_(-1),
        here=is_(87),
    ),
    Difference(
        "Produce",
        "garbage_inside",
        r"^3: |base_offset$",
        "A record whose headers or lengths do not fit is INVALID_RECORD.",
        "Apache Kafka skips the headers of uncompressed records unseen and stores what no client can read.",
    ),
    Difference(
        "Produce",
        "with_a_sequence_of_an_aborted_transaction",
        "",
        "A batch with the sequences of one whose transaction has ended is OUT_OF_ORDER_SEQUENCE_NUMBER.",
        "Apache Kafka takes it for the old one and says that it is written. So it loses records of librdkafka, which "
        "uses sequences again if it aborts before it has heard what became of a batch.",
    ),
    Difference(
        "Produce",
        "sequences_from_before_the_topic_was_there",
        "",
        "Where the first batch of a producer was refused for a reason that passes, its next ones are refused likewise "
        "until it has come again.",
        "Apache Kafka takes the second batch for the first. librdkafka takes that for proof that the first one is "
        "written, and reports a record as delivered that is nowhere.",
    ),
    Difference(
        "Produce",
        "the_same_partition_twice",
        "",
        "If a request names a partition twice, both batches are written, with a result each.",
        "Apache Kafka loses one of the two without an error.",
    ),
    Difference(
        "CreateAcls",
        "kinds_that_only_filters_have",
        r"error_code$",
        "An ACL with a pattern, operation or permission that only filters have is INVALID_REQUEST; others are made.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR for every ACL of the request.",
        kafka=is_(-1),
        here=is_(42),
    ),
    Difference(
        "DeleteAcls",
        "many_filters_for_all_acls",
        r"^2: .*error_code$",
        "A request with more than 20 filters that name neither a resource nor a user is INVALID_REQUEST.",
        "Each of them looks at all ACLs. Apache Kafka's controller does so for as many as there are, and serves "
        "nobody else meanwhile.",
        kafka=is_(0),
        here=is_(42),
    ),
    Difference(
        "AlterUserScramCredentials",
        "without_a_password",
        r"error_code$",
        "An empty salted password is UNACCEPTABLE_CREDENTIAL.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR.",
        kafka=is_(-1),
        here=is_(93),
    ),
    Difference(
        "Fetch",
        "max_bytes_of_a_partition|max_bytes_of_the_request",
        r"^[78]: ",
        "A negative limit of bytes is a limit of nothing: the first batch comes.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "Fetch",
        "isolation",
        r"^[34]: ",
        "An isolation level that does not exist is read_uncommitted.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "ListOffsets",
        "isolation",
        r"^(9|1\d): ",
        "An isolation level that does not exist is read_uncommitted.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "Fetch",
        "as_a_follower_that_is_none",
        "node_endpoints",
        "The endpoint of the leader comes with the error, for followers, too.",
        "Apache Kafka sends it to consumers alone; no follower looks at it.",
    ),
    Difference(
        "every API",
        "",
        "ShareGroupHeartbeat.*heartbeat_interval_ms$",
        "A member of a share group that waits for its first partitions is told to ask again soon.",
        "With Apache Kafka a new group is idle for a whole heartbeat interval.",
        kafka=is_(5000),
        here=is_(500),
    ),
    Difference(
        "DescribeShareGroupOffsets",
        "of_an_unknown_partition",
        "it waits",
        "A partition that does not exist is answered at once, without an offset.",
        "Apache Kafka gives the same answer after half a minute of retries.",
    ),
    Difference(
        "DescribeShareGroupOffsets",
        "shapes",
        r"\{empty groups.(group_id|topics.partitions\[\])\}",
        "An empty group id, or a topic without partitions, has no offsets.",
        "Apache Kafka fails on them with UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "ShareGroupHeartbeat",
        "refused|shapes",
        "error_code$",
        "A member whose group does not exist any more is told to join again, by UNKNOWN_MEMBER_ID.",
        "Apache Kafka answers GROUP_ID_NOT_FOUND, and clients end.",
        kafka=is_(69),
        here=is_(25),
    ),
    Difference(
        "JoinGroup",
        "protocols_twice",
        "",
        "If a member names a protocol twice, the first place in its list counts.",
        "Apache Kafka lets the rest of the list win; no client sends such a list.",
    ),
    Difference(
        "Produce",
        "without_records",
        "it waits",
        "Null in place of records is answered with INVALID_RECORD.",
        "Apache Kafka fails on it and never answers.",
    ),
    Difference(
        "JoinGroup",
        "a_protocol_without_name",
        "it waits",
        "A protocol whose name is empty is one like others.",
        "Apache Kafka fails once the group is complete, and never answers.",
    ),
    Difference(
        "WriteTxnMarkers",
        "markers_of_no_transaction",
        r"error_code$",
        "A marker whose producer id, producer epoch or transaction version is -1 is INVALID_REQUEST.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR.",
        kafka=is_(-1),
        here=is_(42),
    ),
    Difference(
        "WriteTxnMarkers",
        "a_partition_twice",
        "it waits",
        "If a marker names a partition twice, it is written once.",
        "Apache Kafka waits for the second in vain, and never answers.",
    ),
    Difference(
        "AddPartitionsToTxn",
        "of_no_transaction_at_all",
        "it waits",
        "A request for no transaction at all is answered, with nothing.",
        "Apache Kafka answers with the last transaction, and never if there is none.",
    ),
    Difference(
        "EndTxn",
        "replaced_by_an_older_client",
        r"(error_code|producer_id|producer_epoch)$",
        "A producer of transaction.version 2 that was replaced by an older client is told PRODUCER_FENCED.",
        "Apache Kafka takes its request for a retry and gives it the epoch of its successor: both write as one.",
    ),
    Difference(
        "AlterConfigs",
        "shapes_at_the_controller",
        r"null resources\.configs\.value",
        "A value that is null is refused by controllers as by brokers.",
        "Apache Kafka's controllers take it for a deletion, and its brokers refuse it before they ask one.",
        kafka=is_(0),
        here=is_(42),
    ),
    Difference(
        "IncrementalAlterConfigs",
        "shapes_at_the_controller",
        r"null resources\.configs\.value",
        "A value that is null is refused by controllers as by brokers.",
        "Apache Kafka's controllers take it for a deletion, and its brokers refuse it before they ask one.",
        kafka=is_(0),
        here=is_(42),
    ),
    Difference(
        "CreateDelegationToken",
        "shapes",
        r"null owner_principal_type}\.",
        "An owner with a name but without a type is answered as any other.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "SaslHandshake",
        "secured",
        "",
        "Clients may log in again at once.",
        "Apache Kafka refuses it within a second of the last time.",
    ),
    Difference(
        "DescribeConfigs",
        "a_kind_that_does_not_exist_among_others",
        "",
        "A kind of resource that does not exist is an error of that resource.",
        "Apache Kafka refuses the whole request for it.",
    ),
    Difference(
        "DescribeConfigs",
        "the_broker",
        r"configs\.(barnabas\.|console\.|gateway\.|metrics\.(port|host|names)\b|java\.|org\.apache\.kafka\.)",
        "There are keys of our own: metrics.host, metrics.port, metrics.names, those which begin with barnabas, "
        "console or gateway, and what KAFKA_OPTS sets as Java's properties.",
        "They set what Apache Kafka does not have.",
    ),
    Difference(
        "GetTelemetrySubscriptions",
        "",
        r"delta_temporality$",
        "Clients are asked to push what their counters say, not what has come since the last push.",
        "That is what Prometheus reads.",
        kafka=is_(True),
        here=is_(False),
    ),
    Difference(
        "AlterClientQuotas",
        "wrong_entities",
        "",
        "A host name may have a quota before its address is known.",
        "A controller that asked a name server would wait for it. A broker that does not find the address logs it.",
        unshown="it takes a name server",
    ),
    Difference(
        "ApiVersions",
        "a_tag_twice",
        "",
        "Tagged fields out of order close the connection.",
        "It is not clear which of two is meant.",
    ),
    Difference(
        "ApiVersions",
        "unknown_version_with_an_old_header",
        "",
        "An unknown version is answered whatever the header is like.",
        "Apache Kafka expects a flexible header with every unknown version and hangs up otherwise.",
    ),
    Difference(
        "Metadata",
        "null_name_without_id|shapes",
        r"^1: Metadata v\d+(\.|$)|null topics\.name",
        "A topic with neither a name nor an id is INVALID_TOPIC_EXCEPTION, and the others are as usual.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR for the whole request.",
    ),
    Difference(
        "Metadata",
        "auto_creation|made_by_asking",
        r"topics\[0\]\.(error_code|topic_id|partitions)$",
        "A topic that is created because it is asked for is in the first answer.",
        "Apache Kafka answers UNKNOWN_TOPIC_OR_PARTITION, and clients ask again after up to a second.",
        kafka=is_(3, b"\x00" * 16, []),
    ),
    Difference(
        "DescribeTopicPartitions",
        "an_empty_name",
        "",
        "An empty topic name is answered with INVALID_TOPIC_EXCEPTION, other topics as usual.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR for every topic of the request.",
    ),
    Difference(
        "ConsumerGroupHeartbeat",
        "refused|shapes",
        "error_code$",
        "A member whose group does not exist any more is told to join again, by UNKNOWN_MEMBER_ID.",
        "Apache Kafka answers GROUP_ID_NOT_FOUND, and clients end.",
        kafka=is_(69),
        here=is_(25),
    ),
    Difference(
        "StreamsGroupHeartbeat",
        "a_lost_answer|two_members_share",
        "_tasks$",
        "A member gets its tasks again after a missed answer, and once it has given tasks up.",
        "Apache Kafka sends them once. A member that misses them keeps its old ones until the next rebalance.",
        kafka=is_(None),
    ),
    Difference(
        "StreamsGroupHeartbeat",
        "a_static_member_joins_twice",
        "",
        "A static member may repeat its join under the same member id.",
        "Apache Kafka answers UNRELEASED_INSTANCE_ID, and the application ends.",
    ),
    Difference(
        "StreamsGroupHeartbeat",
        "an_endpoint_without_source_topics",
        "",
        "A member with `application.server` hears that source topics are missing, as any other member does.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "StreamsGroupHeartbeat",
        "nonsense_in_a_topology|shapes",
        "error_code$",
        "A topology with a repeated id, a wrong index or a negative epoch is refused as invalid.",
        "Apache Kafka fails on it and answers UNKNOWN_SERVER_ERROR.",
        kafka=is_(-1),
        here=is_(130, 131),
    ),
)


@dataclass(frozen=True)
class Unserved:
    """APIs that Apache Kafka advertises on its broker or controller listeners (or both), and this node does not."""

    apis: tuple[str, ...]
    listeners: tuple[str, ...]
    reason: str


UNSERVED: tuple[Unserved, ...] = (
    Unserved(
        ("DescribeDelegationToken", "DescribeUserScramCredentials"),
        ("controller",),
        "Apache Kafka's controllers advertise it and then answer UNKNOWN_SERVER_ERROR.",
    ),
)

seen: set[Difference] = set()


def excused(case: Case, where: str, expected: Any, actual: Any) -> bool:
    for difference in DIFFERENCES:
        if difference.covers(case, where, expected, actual):
            seen.add(difference)
            return True
    return False


HEAD = """\
# Where answers differ from Apache Kafka's

Generated from `tests/conformance/differences.py` by `make docs`; edit that table.

`make conformance` sends the same requests to Apache Kafka 4.4.0 and to Barnabas, and compares the answers field by
field. These differences are intended; ids, ports, times and the words of messages differ too.
[Compaction](compaction.md) has differences of its own.

| API | here | why |
|---|---|---|
"""


HEAD_OF_UNSERVED = """
## APIs that are not advertised

Apache Kafka 4.4.0 advertises these APIs, and Barnabas does not, so clients do not use them.

| APIs | on listeners of the | why |
|---|---|---|
"""


def document() -> str:
    rows = [f"| {each.api} | {each.what} | {each.reason} |\n" for each in DIFFERENCES]
    unserved = [
        f"| {', '.join(each.apis)} | {' and the '.join(each.listeners)} | {each.reason} |\n" for each in UNSERVED
    ]
    return HEAD + "".join(rows) + HEAD_OF_UNSERVED + "".join(unserved)


if __name__ == "__main__":
    DOCUMENT.write_text(document())
