"""The intended differences from Apache Kafka's responses, with reasons; docs/reference/differences.md lists them."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench.pages import Section
from tests.kafka.conformance.cases import Case

PAGE = Path("docs/reference/differences.md")
SHOWN_BY_DEPLOYMENTS = "tests/unit/broker/coordinator/groups/deployments shows it"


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
    listed_under: str = ""
    """The API in the document, if the cases of other APIs show this difference too."""

    def covers(self, case: Case, where: str, expected: Any, actual: Any) -> bool:
        return (
            self.api in ("every API", case.api)
            and re.search(self.cases, case.id) is not None
            and re.search(self.places, where) is not None
            and self.kafka(expected)
            and self.here(actual)
        )


def _fixed_later(api: str, what: str, reason: str) -> Difference:
    """Returns a difference in which we follow Apache Kafka's trunk, and which no case shows."""
    return Difference(api, "^$", "^$", what, reason, unshown="see tests/kafka/upstream_suite/later_fixes.md")


DIFFERENCES: tuple[Difference, ...] = (
    Difference(
        "every API",
        "",
        r"error_message$",
        "More errors come with a message.",
        "Apache Kafka often sends only the code; a message helps the user.",
        kafka=is_(None, ""),
        here=is_("a text"),
    ),
    Difference(
        "Produce",
        "wrong_attributes|garbage_inside|wrong_sizes",
        r"error_code$",
        "Records that cannot be decompressed or parsed, and unknown codecs, are INVALID_RECORD.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR.",
        kafka=is_(-1),
        here=is_(87),
    ),
    Difference(
        "Produce",
        "garbage_inside",
        r"^3: |base_offset$",
        "A record whose headers or lengths do not fit is INVALID_RECORD.",
        "Apache Kafka does not validate the headers of uncompressed records, and stores data that no client can read.",
    ),
    Difference(
        "Produce",
        "with_a_sequence_of_an_aborted_transaction",
        "",
        "A batch that reuses the sequences of a completed transaction is OUT_OF_ORDER_SEQUENCE_NUMBER.",
        "Apache Kafka treats it as a duplicate and acknowledges it. That loses records from librdkafka, which reuses "
        "sequences if it aborts before it knows the outcome of a batch.",
    ),
    Difference(
        "Produce",
        "^$",
        "^$",
        "After a restart, a retry of any of a producer's last five batches is recognized, unless 32 MB or about 25,000 "
        "other batches lie between them.",
        "Apache Kafka remembers only the last one. Its OUT_OF_ORDER_SEQUENCE_NUMBER is fatal to librdkafka.",
        unshown="the cases restart no broker; tests/features/cluster/test_restarts.py does",
    ),
    Difference(
        "Produce",
        "^$",
        "^$",
        "A producer [expires](../start/compatibility.md#inactive-producers) by the broker's clock, whatever the "
        "timestamps of its records.",
        "Apache Kafka forgets a producer of old records at the next check or restart, and stores its retries twice.",
        unshown="the cases restart no broker; tests/unit/storage/test_producer_expiry.py does",
    ),
    Difference(
        "Produce",
        "^$",
        "^$",
        "A producer may [skip sequence numbers once](../internals/nodes.md#when-a-producer-expires) if the replica has "
        "copied a compacted part of the log after its last batch, and its leader could not confirm the sequence.",
        "Apache Kafka accepts that only once the timestamp of that batch has expired.",
        unshown="the cases copy no compacted log; tests/unit/storage/test_producer_gaps.py does",
    ),
    Difference(
        "Produce",
        "^$",
        "^$",
        "If a producer's first batch has several records and is too large, each of its next four batches gets "
        "NOT_ENOUGH_REPLICAS once, unless the first was split and resent meanwhile.",
        "Apache Kafka accepts the second batch as the first. The Java producer's split batches are then out of order, "
        "and expire.",
        unshown="tests/unit/broker/replication/leader/test_rejected_batches.py does",
    ),
    Difference(
        "IncrementalAlterConfigs",
        "every_key_of_the_broker_that_can_change",
        r"\('listeners', 3, '1'\)",
        "APPEND and SUBTRACT begin with an inherited value, and ignore whitespace in the list. For a topic, a default "
        "from a properties file is that of the active controller's file.",
        "Apache Kafka begins with the built-in default, and subtracts nothing from `compact, delete`.",
        kafka=is_(42),
        here=is_(0),
    ),
    Difference(
        "every API",
        "",
        r"DescribeProducers .*\.last_timestamp$",
        "A producer's last timestamp is the broker's time of its last write, so a follower's is a little later.",
        "Apache Kafka reports the timestamp of its last record, so a transaction with old records seems to hang.",
        kafka=is_(1000, 1001),
        here=is_("now"),
        listed_under="DescribeProducers",
    ),
    Difference(
        "Produce",
        "sequences_from_before_the_topic_was_there",
        "",
        "If a producer's first batch was rejected with a retriable error, its later batches get the same error until "
        "the first is retried.",
        "Apache Kafka accepts the second batch as the first. librdkafka then assumes that the first one was written, "
        "and reports a lost record as delivered.",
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
        "An ACL with a pattern, operation or permission that only filters have is INVALID_REQUEST; others are created.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR for every ACL of the request.",
        kafka=is_(-1),
        here=is_(42),
    ),
    Difference(
        "DeleteAcls",
        "many_filters_for_all_acls",
        r"^2: .*error_code$",
        "A request with more than 20 filters that name neither a resource nor a user is INVALID_REQUEST.",
        "Each such filter scans all ACLs. Apache Kafka's controller runs any number of them, and serves no other "
        "request meanwhile.",
        kafka=is_(0),
        here=is_(42),
    ),
    Difference(
        "AlterUserScramCredentials",
        "without_a_password",
        r"error_code$",
        "A salted password of the wrong length, or a salt of over 1,024 bytes, is UNACCEPTABLE_CREDENTIAL.",
        "Apache Kafka 4.4.0 stores them, or returns UNKNOWN_SERVER_ERROR for an empty password.",
        kafka=is_(-1),
        here=is_(93),
    ),
    Difference(
        "DescribeGroups",
        "describe_each_state",
        r"^4: .*\.member_(assignment|id)$",  # Members are sorted by their contents, so their order differs too.
        "The members of a rebalancing classic group have no assignment.",
        "Apache Kafka 4.4.0 reports partitions that they may have given up (KAFKA-21648).",
    ),
    Difference(
        "StreamsGroupHeartbeat",
        "refused",
        r"error_code$",
        "Another topology with the group's topology epoch is STREAMS_INVALID_TOPOLOGY_EPOCH.",
        "Apache Kafka 4.4.0 returns INVALID_REQUEST (KAFKA-21370).",
        kafka=is_(42),
        here=is_(131),
    ),
    Difference(
        "AlterShareGroupOffsets",
        "rights_at_broker",
        r"topic_id$",
        "A topic that the user may not read has no id.",
        "Apache Kafka 4.4.0 reveals its id.",
        unshown="only the comparisons in acls/ show it",
    ),
    _fixed_later(
        "ListOffsets",
        "Without [a broker's ACL](permissions.md), a request with a replica id gets a consumer's offsets.",
        "Apache Kafka 4.4.0 shows uncommitted offsets to anybody who may describe the topic.",
    ),
    _fixed_later(
        "Fetch",
        "A session has at most 1,000 partitions more than the broker. Larger fetches get no session.",
        "Apache Kafka 4.4.0 lets a session grow until its memory is full.",
    ),
    _fixed_later(
        "OffsetCommit",
        "A commit that is too large for the log is INVALID_COMMIT_OFFSET_SIZE, also in a transaction.",
        "Apache Kafka 4.4.0 returns UNKNOWN_SERVER_ERROR (KAFKA-21583).",
    ),
    _fixed_later(
        "SyncGroup",
        "A coordinator that is still loading returns REBALANCE_IN_PROGRESS.",
        "Apache Kafka 4.4.0 returns COORDINATOR_LOAD_IN_PROGRESS, at which Java's `poll` throws (KAFKA-21468).",
    ),
    _fixed_later(
        "JoinGroup",
        "A rebalance does not wait for a member that `group.max.size` has excluded.",
        "Apache Kafka 4.4.0 waits for the rebalance timeout (KAFKA-21362).",
    ),
    _fixed_later(
        "StreamsGroupHeartbeat",
        "A join without a rack removes the member's earlier one.",
        "Apache Kafka 4.4.0 keeps it (KAFKA-21212).",
    ),
    _fixed_later(
        "StreamsGroupHeartbeat",
        "A task goes to a member with its state, even if another such member has no room for it.",
        "Apache Kafka 4.4.0 may give it to a member that must restore the state (KAFKA-21167).",
    ),
    _fixed_later(
        "ConsumerGroupHeartbeat",
        "An upgrade after an interrupted rebalance leaves partitions with their owners.",
        "Apache Kafka 4.4.0 gives them to other members at once (KAFKA-21645).",
    ),
    _fixed_later(
        "StreamsGroupDescribe",
        "A member's assignment includes the tasks that it has yet to give up.",
        "Apache Kafka 4.4.0 shows them without an owner (KAFKA-21182).",
    ),
    _fixed_later(
        "ShareFetch", "A negative number of records is INVALID_REQUEST.", "Apache Kafka 4.4.0 returns no records."
    ),
    Difference(
        "IncrementalAlterConfigs",
        "every_key_of_a_group",
        r"errors\.deadletterqueue\.topic\.name', 0, '127\.0\.0\.1:5'",
        "A dead letter topic must have a valid name.",
        "Apache Kafka 4.4.0 stores the name, and fails to write the dead letters.",
        kafka=is_(0),
        here=is_(40),
    ),
    _fixed_later(
        "PushTelemetry",
        "A client may repeat a last push that was rejected.",
        "Apache Kafka 4.4.0 rejects all its later pushes (KAFKA-20898).",
    ),
    _fixed_later(
        "UnregisterController",
        "A voter cannot be unregistered.",
        "Apache Kafka 4.4.0 protects only the active controller (KAFKA-20865).",
    ),
    Difference(
        "Fetch",
        "max_bytes_of_a_partition|max_bytes_of_the_request",
        r"^[78]: ",
        "A negative byte limit counts as zero, so only the first batch is returned.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "Fetch",
        "isolation",
        r"^[34]: ",
        "An unknown isolation level counts as read_uncommitted.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "DeleteRecords",
        "",
        r"^(4|5|8|12|13|21): ListOffsets v7.*\.(offset|timestamp|leader_epoch)$",
        "The offset with the largest timestamp is never that of a trimmed record.",
        "Apache Kafka can return an offset below the log start.",
        kafka=is_(1, 1001, 0),
        here=is_(3, 5, 6, 1000, -1),
        listed_under="ListOffsets",
    ),
    # The first case recreates __transaction_state, whose leader epoch is the coordinator epoch in the others.
    Difference(
        "every API",
        "made_by_asking|(in|beside)_a_transaction|of_a_fenced_producer|transactions_side_by_side",
        r"(Metadata .*\.leader_epoch|\.coordinator_epoch|Fetch .*\.value)$",
        "The leader epochs of a recreated topic start above those of the deleted one.",
        "Apache Kafka starts at 0, and [running consumers](../start/compatibility.md#committed-offsets) stall or "
        "skip records.",
        kafka=is_(0, bytes(6)),
        here=is_(1, bytes(5) + b"\1"),
        listed_under="Metadata",
    ),
    Difference(
        "ListOffsets",
        "isolation",
        r"^(9|1\d): ",
        "An unknown isolation level counts as read_uncommitted.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "Fetch",
        "as_a_follower_that_is_none",
        "node_endpoints",
        "The error includes the leader's endpoint for followers too.",
        "Apache Kafka sends it only to consumers; followers ignore it.",
    ),
    Difference(
        "every API",
        "",
        "ShareGroupHeartbeat.*heartbeat_interval_ms$",
        "A member of a share group that waits for its first partitions gets a short heartbeat interval.",
        "With Apache Kafka a new group is idle for a whole heartbeat interval.",
        kafka=is_(5000),
        here=is_(500),
        listed_under="ShareGroupHeartbeat",
    ),
    Difference(
        "DescribeShareGroupOffsets",
        "of_an_unknown_partition",
        "it waits",
        "A partition that does not exist gets an immediate response without an offset.",
        "Apache Kafka gives the same response after half a minute of retries.",
    ),
    Difference(
        "DescribeShareGroupOffsets",
        "shapes",
        r"\{empty groups.(group_id|topics.partitions\[\])\}",
        "An empty group id, or a topic without partitions, has no offsets.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "ShareGroupHeartbeat",
        "refused|shapes",
        "error_code$",
        "A member whose group no longer exists gets UNKNOWN_MEMBER_ID, and rejoins.",
        "Apache Kafka returns GROUP_ID_NOT_FOUND, which is fatal for clients.",
        kafka=is_(69),
        here=is_(25),
    ),
    Difference(
        "JoinGroup",
        "a_static_member_with_other_metadata",
        "",
        "A returning static member's settings replace all earlier ones. Its earlier assignors cause no conflict, its "
        "new session timeout applies at once, and it does not count twice against `group.max.size`.",
        "Apache Kafka rejects it until its old session has expired, or removes it after its old timeout.",
    ),
    Difference(
        "JoinGroup",
        "^$",
        "^$",
        "A new coordinator knows all assignors of each member.",
        "Apache Kafka stores only the current assignor, and rejects the member although all others support its own.",
        unshown=SHOWN_BY_DEPLOYMENTS,
    ),
    Difference(
        "JoinGroup",
        "^$",
        "^$",
        "The new id of a static member that returns during a rebalance is stored before the response.",
        "Apache Kafka's next coordinator fences that member, if it takes over before the rebalance has ended.",
        unshown=SHOWN_BY_DEPLOYMENTS,
    ),
    Difference(
        "SyncGroup",
        "^$",
        "^$",
        "After a change between the classic and the consumer protocol, a member may name the assignor that its join "
        "has returned.",
        "Apache Kafka may return INCONSISTENT_GROUP_PROTOCOL, which is fatal for clients.",
        unshown=SHOWN_BY_DEPLOYMENTS,
    ),
    Difference(
        "ConsumerGroupHeartbeat",
        "^$",
        "^$",
        "A join without a pattern, assignor or rack removes the member's earlier one.",
        "In Apache Kafka, a returning static member keeps the partitions of its old pattern, and nobody reads them.",
        unshown=SHOWN_BY_DEPLOYMENTS,
    ),
    Difference(
        "ConsumerGroupHeartbeat",
        "^$",
        "^$",
        "Groups with `range`, `roundrobin`, `sticky` or `cooperative-sticky` can be upgraded even if their "
        "assignments have user data.",
        "Apache Kafka takes librdkafka's `cooperative-sticky` for a custom assignor, and rejects the new member.",
        unshown=SHOWN_BY_DEPLOYMENTS,
    ),
    Difference(
        "ConsumerGroupHeartbeat",
        "^$",
        "^$",
        "A removed member whose group has become a classic one gets UNKNOWN_MEMBER_ID, and rejoins.",
        "Apache Kafka returns GROUP_ID_NOT_FOUND, which is fatal for clients.",
        unshown=SHOWN_BY_DEPLOYMENTS,
    ),
    Difference(
        "OffsetCommit",
        "^$",
        "^$",
        "An offset is kept for at least `offsets.retention.minutes` after its commit.",
        "Apache Kafka counts from when a classic group became empty, and deletes the fresh commits of consumers "
        "that have moved to `assign()`.",
        unshown=SHOWN_BY_DEPLOYMENTS,
    ),
    Difference(
        "CreatePartitions",
        "^$",
        "^$",
        "During a reassignment, new partitions have as many replicas as the target of partition 0.",
        "Apache Kafka counts its old and its new replicas together, and the new partitions keep that many.",
        unshown="the cases have one broker; tests/unit/broker/controller/test_topics.py shows it",
    ),
    Difference(
        "JoinGroup",
        "protocols_twice",
        "",
        "If a member names a protocol twice, the first occurrence counts.",
        "Apache Kafka lets later entries win; no client sends such a list.",
    ),
    Difference(
        "Produce",
        "without_records",
        "it waits",
        "A null records field is INVALID_RECORD.",
        "Apache Kafka throws an exception and never responds.",
    ),
    Difference(
        "JoinGroup",
        "a_protocol_without_name",
        "it waits",
        "An empty protocol name is treated like any other.",
        "Apache Kafka fails once the group is complete, and never responds.",
    ),
    Difference(
        "WriteTxnMarkers",
        "markers_of_no_transaction",
        r"error_code$",
        "A marker whose producer id, producer epoch or transaction version is -1 is INVALID_REQUEST.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR.",
        kafka=is_(-1),
        here=is_(42),
    ),
    Difference(
        "WriteTxnMarkers",
        "a_partition_twice",
        "it waits",
        "If a marker names a partition twice, it is written once.",
        "Apache Kafka waits forever for the second write, and never responds.",
    ),
    Difference(
        "AddPartitionsToTxn",
        "of_no_transaction_at_all",
        "it waits",
        "A request without transactions gets an empty response.",
        "Apache Kafka responds when the last transaction completes, and so never if there is none.",
    ),
    Difference(
        "ConsumerGroupHeartbeat",
        "a_static_consumer_joins_twice",
        "",
        "A static member may repeat its join under the same member id.",
        "Apache Kafka returns UNRELEASED_INSTANCE_ID, which is fatal for a consumer whose response was lost.",
    ),
    Difference(
        "InitProducerId",
        "a_replaced_producer_during_a_transaction",
        r"error_code$",
        "A producer that was replaced gets PRODUCER_FENCED, also while its successor has an open transaction.",
        "Apache Kafka aborts that transaction, and so fences the successor too.",
    ),
    Difference(
        "InitProducerId",
        "^$",
        "^$",
        "A producer that repeats its request after a restart of the coordinator gets the same epoch again.",
        "Apache Kafka 4.4.0 returns PRODUCER_FENCED. The transaction log has the field that fixes it (KAFKA-20357).",
        unshown="the cases restart no broker; tests/features/operations/test_lost_responses.py does",
    ),
    Difference(
        "ShareAcknowledge",
        "dead_letters",
        r"copied headers$",
        "A dead letter's copy of a record has its headers too.",
        "Apache Kafka 4.4.0 copies only the key and the value (KAFKA-21197).",
        kafka=is_(repr([[]] * 3)),
        here=is_(repr([[("h", b"1"), ("n", None)]] * 3)),
    ),
    Difference(
        "ConsumerGroupHeartbeat",
        "^$",
        "^$",
        "A group rebalances when a member changes to a pattern that matches no topic.",
        "In Apache Kafka 4.4.0, nobody gets that member's partitions (KAFKA-21409).",
        unshown="tests/unit/broker/coordinator/groups/consumer/test_patterns.py shows it",
    ),
    Difference(
        "ConsumerGroupHeartbeat",
        "^$",
        "^$",
        "When a classic group is upgraded, a cooperative member keeps its partitions until it has revoked them, and a "
        "partition in two assignments gets one owner.",
        "Apache Kafka 4.4.0 lets two members read a partition, or rejects the new member (KAFKA-21647, KAFKA-21684).",
        unshown="tests/unit/broker/coordinator/groups/consumer/test_migration.py shows it",
    ),
    Difference(
        "IncrementalAlterConfigs",
        "^$",
        "^$",
        "An APPEND that makes a value longer than 32,767 bytes is INVALID_CONFIG.",
        "Apache Kafka 4.4.0 counts characters, and then fails to write the value (KAFKA-21116).",
        unshown="tests/unit/broker/controller/test_configs.py shows it",
    ),
    Difference(
        "EndTxn",
        "aborts",
        r"error_code$",
        "A commit after its transaction was aborted, as by a timeout, gets PRODUCER_FENCED.",
        "Apache Kafka 4.4.0 returns INVALID_TXN_STATE with transaction.version 2, which stops Kafka Streams "
        "(KAFKA-20785).",
        kafka=is_(48),
        here=is_(90),
    ),
    Difference(
        "EndTxn",
        "replaced_by_an_older_client",
        r"(error_code|producer_id|producer_epoch)$",
        "A producer of transaction.version 2 that was replaced by an older client gets PRODUCER_FENCED.",
        "Apache Kafka treats its request as a retry and gives it its successor's epoch, so both write as one producer.",
    ),
    Difference(
        "AlterConfigs",
        "shapes_at_the_controller",
        r"null resources\.configs\.value",
        "Controllers reject a null value, as brokers do.",
        "Apache Kafka's controllers treat it as a deletion; its brokers reject it without forwarding it.",
        kafka=is_(0),
        here=is_(42),
    ),
    Difference(
        "IncrementalAlterConfigs",
        "shapes_at_the_controller",
        r"null resources\.configs\.value",
        "Controllers reject a null value, as brokers do.",
        "Apache Kafka's controllers treat it as a deletion; its brokers reject it without forwarding it.",
        kafka=is_(0),
        here=is_(42),
    ),
    Difference(
        "CreateDelegationToken",
        "shapes",
        r"null owner_principal_type}\.",
        "An owner with a name but without a type is treated like any other.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "SaslHandshake",
        "secured",
        "",
        "Clients may re-authenticate immediately.",
        "Apache Kafka rejects it within a second of the previous re-authentication.",
    ),
    Difference(
        "DescribeConfigs",
        "a_kind_that_does_not_exist_among_others",
        "",
        "An unknown resource type is an error for that resource only.",
        "Apache Kafka rejects the whole request.",
    ),
    Difference(
        "DescribeConfigs",
        "the_broker",
        r"configs\.(barnabas\.|console\.|gateway\.|metrics\.(port|host|names|allowed\.hosts)\b"
        r"|java\.|org\.apache\.kafka\.)",
        "There are additional keys: metrics.host, metrics.port, metrics.names, metrics.allowed.hosts, keys that "
        "begin with barnabas, console or gateway, and the Java system properties from KAFKA_OPTS.",
        "They configure features that Apache Kafka does not have.",
    ),
    Difference(
        "every API",
        "a_group|every_key_of_brokers_in_force",
        r"configs\.barnabas\.(share\.|lag\.stuck\.ms)",
        "Groups have additional keys that begin with barnabas.",
        "They set the strict limit, the backoff and the delay of [queues](../develop/queues.md), and a "
        "[lag limit](../fix/lag.md).",
        listed_under="DescribeConfigs",
    ),
    Difference(
        "GetTelemetrySubscriptions",
        "",
        r"delta_temporality$",
        "Clients are asked to push cumulative values, not deltas.",
        "Prometheus expects cumulative counters.",
        kafka=is_(True),
        here=is_(False),
    ),
    Difference(
        "AlterClientQuotas",
        "wrong_entities",
        "",
        "A host name may have a quota before its address is known.",
        "A DNS lookup would block the controller. A broker that cannot resolve the name logs it.",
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
        "An unknown version gets a response regardless of the header's format.",
        "Apache Kafka expects a flexible header with every unknown version and disconnects otherwise.",
    ),
    Difference(
        "Metadata",
        "null_name_without_id|shapes",
        r"^1: Metadata v\d+(\.|$)|null topics\.name",
        "A topic with neither a name nor an id is INVALID_TOPIC_EXCEPTION, and the others are as usual.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR for the whole request.",
    ),
    Difference(
        "Metadata",
        "auto_creation|made_by_asking",
        r"topics\[0\]\.(error_code|topic_id|partitions)$",
        "An auto-created topic is already in the first response.",
        "Apache Kafka returns UNKNOWN_TOPIC_OR_PARTITION, and clients retry after up to a second.",
        kafka=is_(3, b"\x00" * 16, []),
    ),
    Difference(
        "DescribeTopicPartitions",
        "an_empty_name",
        "",
        "An empty topic name is INVALID_TOPIC_EXCEPTION, and other topics are described as usual.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR for every topic of the request.",
    ),
    Difference(
        "ConsumerGroupHeartbeat",
        "refused|shapes",
        "error_code$",
        "A member whose group no longer exists gets UNKNOWN_MEMBER_ID, and rejoins.",
        "Apache Kafka returns GROUP_ID_NOT_FOUND, which is fatal for clients.",
        kafka=is_(69),
        here=is_(25),
    ),
    Difference(
        "StreamsGroupHeartbeat",
        "a_join_beside_topics",
        "",
        "A join of repartition topics is sized by its own topics, if other repartition topics have given partition "
        "counts that differ from each other or from the join's existing topics.",
        "Apache Kafka assigns no tasks, and the application shuts down. It runs with the classic protocol.",
    ),
    Difference(
        "StreamsGroupHeartbeat",
        "a_lost_answer|two_members_share",
        "_tasks$",
        "A member gets its tasks again after a lost response, and after it has revoked tasks.",
        "Apache Kafka sends them once. A member that misses them keeps its old ones until the next rebalance.",
        kafka=is_(None),
    ),
    Difference(
        "StreamsGroupHeartbeat",
        "a_static_member_joins_twice",
        "",
        "A static member may repeat its join under the same member id.",
        "Apache Kafka returns UNRELEASED_INSTANCE_ID, and the application shuts down.",
    ),
    Difference(
        "StreamsGroupHeartbeat",
        "an_endpoint_without_source_topics",
        "",
        "A member with `application.server` is told that source topics are missing, as any other member does.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR.",
    ),
    Difference(
        "StreamsGroupHeartbeat",
        "nonsense_in_a_topology|shapes",
        "error_code$",
        "A topology with a repeated id, a wrong index or a negative epoch is rejected as invalid.",
        "Apache Kafka throws an exception and returns UNKNOWN_SERVER_ERROR.",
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
        "Apache Kafka's controllers advertise it and then return UNKNOWN_SERVER_ERROR.",
    ),
)

seen: set[Difference] = set()


def excused(case: Case, where: str, expected: Any, actual: Any) -> bool:
    for difference in DIFFERENCES:
        if difference.covers(case, where, expected, actual):
            seen.add(difference)
            return True
    return False


def sections() -> list[Section]:
    by_api = sorted(DIFFERENCES, key=lambda each: each.listed_under or each.api)
    responses = [f"| {each.listed_under or each.api} | {each.what} | {each.reason} |" for each in by_api]
    unserved = [f"| {', '.join(each.apis)} | {' and the '.join(each.listeners)} | {each.reason} |" for each in UNSERVED]
    return [
        Section(PAGE, "responses", "\n".join(["| API | here | why |", "|---|---|---|", *responses])),
        Section(PAGE, "unserved", "\n".join(["| APIs | on listeners of the | why |", "|---|---|---|", *unserved])),
    ]


if __name__ == "__main__":
    for section in sections():
        section.write()
