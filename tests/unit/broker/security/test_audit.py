"""The format of the audit log, its limits, and the changes of requests that are hard to provoke on a real node."""

from __future__ import annotations

import asyncio
import logging
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from broker.cluster.channel import FORWARDABLE
from broker.controller import audited_changes
from broker.controller.audited_changes import Images
from broker.metadata.image import (
    ClientQuotasImage,
    ClusterImage,
    ConfigResource,
    ConfigsImage,
    DelegationTokenImage,
    MetadataImage,
    ScramImage,
    TopicsImage,
)
from broker.security import audit
from broker.security.audit import AuditLog, RecordDeletionLog, change, describe_move
from broker.security.origin import Origin
from protocol import apis
from protocol.errors import ApiError, ErrorCode
from tests.support.clock import ManualClock
from tests.support.waiting import until

ALICE = Origin(1, "cli", "User:alice", "10.0.0.7", "PLAINTEXT")
SENDER = "principal=User:alice address=10.0.0.7 client_id=cli "
BEFORE = MetadataImage(
    configs=ConfigsImage(
        {ConfigResource(4, ""): {"ssl.key.password": "s3cret", "old.key": "s3cret", "log.roll.ms": "5"}}
    ),
    client_quotas=ClientQuotasImage({(("user", None),): {"request_percentage": 50.0}}),
    topics=TopicsImage(by_name={"t": SimpleNamespace(partitions={1: SimpleNamespace(replicas=(1, 2))})}),
)
JAAS = "listener.name.internal.plain.sasl.jaas.config"
SETTINGS = [{"name": name, "value": "s3cret-2"} for name in (JAAS, "ssl.key.password", "plugin.key")]
AFTER = MetadataImage(
    configs=ConfigsImage({ConfigResource(4, ""): {each["name"]: each["value"] for each in SETTINGS}}),
    topics=TopicsImage(by_name={"t": SimpleNamespace(partitions={1: SimpleNamespace(replicas=(2, 3, 1))})}),
    delegation_tokens=DelegationTokenImage({"id": object()}),
)
CHANGED = Images(BEFORE, AFTER)


def new_log():
    return AuditLog(ManualClock(), lambda: 0)


@pytest.fixture
def lines(caplog):
    caplog.set_level(logging.INFO, "audit")
    return lambda: [each.getMessage().removeprefix(SENDER) for each in caplog.records if each.name == "audit"]


def message(cls, **values):
    """Builds a message from dictionaries."""
    return msgspec.convert(values, cls, builtin_types=(bytes,))


async def decide(key, request, response, images=CHANGED):
    decided = asyncio.get_running_loop().create_future()
    waiting = audited_changes.audit_request(
        new_log(), message(apis.request_class(key), **request), ALICE, decided, [images]
    )
    decided.set_result(message(apis.response_class(key), **response))
    await waiting


def test_a_client_cannot_forge_a_field_or_a_line(lines):
    origin = replace(ALICE, client_id='x" principal=User:bob\n\udce9')
    new_log().record(origin, [change("delete-group", group="a b=c", long="x" * 5000)])
    (line,) = lines()
    assert 'client_id="x\\" principal=User:bob\\n\\\\udce9" action=delete-group group="a b=c"' in line
    assert line.endswith('... (5000 characters)"') and len(line) < 2200


def test_a_node_does_not_pass_for_an_anonymous_client(lines):
    new_log().record(replace(ALICE, listener_name=""), [change("create-topic")])
    assert lines()[0].startswith("principal=this-node ")


async def test_many_changes_are_logged_over_several_loop_iterations(lines):
    new_log().record(ALICE, (change("delete-group", group=number) for number in range(200)))
    assert len(lines()) == audit.CHANGES_AT_ONCE
    await until(lambda: len(lines()) == 200)


async def test_record_deletions_within_the_interval_become_one_line(lines, monkeypatch):
    monkeypatch.setattr(audit, "DELETE_RECORDS_INTERVAL_S", 0.01)
    deletions = RecordDeletionLog()
    for offsets in ({0: 1}, {0: 2}, {1: 7}, {0: 3}):
        deletions.add(ALICE, "t", offsets)
    deletions.add(ALICE, "u", {0: 1})
    deletions.add(replace(ALICE, principal="User:bob"), "t", {0: 9})
    assert len(lines()) == 3 and lines()[0] == "action=delete-records topic=t before=0:1 requests=1"
    await until(lambda: not deletions._held)
    assert lines()[3:] == ["action=delete-records topic=t before=0:3,1:7 requests=3"]


async def test_no_record_deletion_is_lost_at_the_limit_or_at_shutdown(lines, monkeypatch):
    monkeypatch.setattr(audit, "DELETE_RECORDS_KEYS_MAX", 2)
    deletions = RecordDeletionLog()
    for topic in "aabbcc":
        deletions.add(ALICE, topic, {0: 1})
        assert len(deletions._held) <= 2
    deletions.flush()
    assert len(lines()) == 6


def test_a_move_lists_few_partitions_and_prefers_those_that_have_changed():
    offsets = dict.fromkeys(range(12_000), 5)
    old = dict.fromkeys(range(11998), 5) | {11_998: 9}
    fields = dict(describe_move("set-offsets", "g", "t", offsets, old).fields)
    assert fields["offsets"].endswith(",29:5,11998:5,11999:5")
    assert fields["old_offsets"].endswith(",29:5,11998:9,11999:none")
    assert fields["omitted_partitions"] == 12_000 - audit.MOVED_OFFSETS_MAX


def test_every_forwarded_change_is_audited():
    reads = {apis.LIST_PARTITION_REASSIGNMENTS, apis.DESCRIBE_QUORUM}
    assert audited_changes._DESCRIPTIONS.keys() == FORWARDABLE - reads


async def test_a_change_is_logged_although_its_caller_has_stopped_waiting(lines):
    decided = asyncio.get_running_loop().create_future()
    key = apis.UNREGISTER_BROKER
    audited_changes.audit_request(new_log(), apis.request_class(key)(broker_id=3), ALICE, decided, [CHANGED]).cancel()
    await asyncio.sleep(0)
    decided.set_result(apis.response_class(key)())
    await until(lambda: lines() == ["action=unregister-broker node=3"])


@pytest.mark.parametrize(
    ("is_queued", "code", "expected"),
    [
        (True, ErrorCode.NOT_CONTROLLER, ["action=unknown-outcome request=DeleteTopics"]),
        (False, ErrorCode.NOT_CONTROLLER, []),
        (True, ErrorCode.POLICY_VIOLATION, []),
    ],
)
async def test_only_a_controller_that_resigns_logs_a_failure(lines, is_queued, code, expected):
    decided = asyncio.get_running_loop().create_future()
    if not is_queued:
        decided.set_exception(ApiError(code))
    waiting = audited_changes.audit_request(
        new_log(), apis.request_class(apis.DELETE_TOPICS)(), ALICE, decided, [CHANGED]
    )
    if is_queued:
        decided.set_exception(ApiError(code))
    with pytest.raises(ApiError):
        await waiting
    assert lines() == expected


BROKER = {"resource_type": 4, "resource_name": ""}
USER = {"entity": [{"entity_type": "user", "entity_name": None}]}
CASES = [
    (
        apis.ALTER_CONFIGS,
        {"resources": [{**BROKER, "configs": SETTINGS}]},
        {"responses": [BROKER]},
        f'replace-settings broker="<default>" set:{JAAS}="<hidden>" set:ssl.key.password="<hidden>" '
        'set:plugin.key="<hidden>" '
        f'old:{JAAS}="<default>" old:ssl.key.password="<hidden>" old:plugin.key="<default>" '
        'old:log.roll.ms=5 old:old.key="<hidden>"',
    ),
    (apis.ALTER_CONFIGS, {"resources": [BROKER], "validate_only": True}, {"responses": [BROKER]}, None),
    (apis.ALTER_CONFIGS, {"resources": [BROKER]}, {"responses": [{**BROKER, "error_code": 40}]}, None),
    (
        apis.ALTER_PARTITION_REASSIGNMENTS,
        {"topics": [{"name": "t", "partitions": [{"partition_index": 1, "replicas": [2, 3]}]}]},
        {"responses": [{"name": "t", "partitions": [{"partition_index": 1}]}]},
        "reassign topic=t partition=1 replicas=2,3 old_replicas=1,2",
    ),
    (
        apis.ALTER_PARTITION_REASSIGNMENTS,
        {"topics": [{"name": "t", "partitions": [{"partition_index": 1, "replicas": None}]}]},
        {"responses": [{"name": "t", "partitions": [{"partition_index": 1}]}]},
        "cancel-reassignment topic=t partition=1",
    ),
    (
        apis.ELECT_LEADERS,
        {"election_type": 1},
        {"replica_election_results": [{"topic": "t", "partition_result": [{"partition_id": 4}, {"error_code": 84}]}]},
        "elect-leaders type=unclean topic=t partitions=4",
    ),
    (
        apis.ALTER_CLIENT_QUOTAS,
        {"entries": [{**USER, "ops": [{"key": "request_percentage", "remove": True}]}, USER]},
        {"entries": [{**USER, "error_code": 42}]},
        'alter-quotas user="<default>" unset:request_percentage="" old:request_percentage=50.0',
    ),
    (
        apis.UPDATE_FEATURES,
        {"feature_updates": [{"feature": "share.version", "max_version_level": 2}]},
        {},
        "update-feature feature=share.version level=2 old_level=0",
    ),
    (
        apis.CREATE_DELEGATION_TOKEN,
        {},
        {
            "principal_type": "User",
            "principal_name": "a",
            "token_id": "id",
            "hmac": b"s3cret",
            "expiry_timestamp_ms": 5,
        },
        "create-token token_id=id owner=User:a expiry_ms=5",
    ),
    (apis.RENEW_DELEGATION_TOKEN, {"hmac": b"s3cret"}, {"expiry_timestamp_ms": 5}, "renew-token expiry_ms=5"),
    (apis.EXPIRE_DELEGATION_TOKEN, {"hmac": b"s3cret"}, {"expiry_timestamp_ms": 5}, "expire-token expiry_ms=5"),
    (apis.UNREGISTER_CONTROLLER, {"controller_id": 3}, {}, "unregister-controller node=3"),
    (apis.ADD_RAFT_VOTER, {"voter_id": 3}, {}, "add-voter node=3"),
    (apis.REMOVE_RAFT_VOTER, {"voter_id": 3}, {}, "remove-voter node=3"),
    (apis.REMOVE_RAFT_VOTER, {"voter_id": 3}, {"error_code": 127}, None),
]


@pytest.mark.parametrize(("key", "asked", "response", "expected"), CASES)
async def test_the_line_of_a_change(lines, key, asked, response, expected):
    await decide(key, asked, response)
    assert lines() == ([] if expected is None else [f"action={expected}"])


async def test_a_raised_replication_factor_is_logged_with_the_requested_one(lines):
    request = {"topics": [{"name": "t", "num_partitions": 1, "replication_factor": 1}]}
    await decide(apis.CREATE_TOPICS, request, {"topics": [{"name": "t", "replication_factor": 3}]})
    assert lines()[0].endswith(" replication_factor=3 requested_replication_factor=1")


CREDENTIAL = {"name": "a", "mechanism": 1}


@pytest.mark.parametrize(
    ("key", "asked", "response"),
    [
        *(case[:3] for case in (CASES[0], CASES[3])),
        (apis.UPDATE_FEATURES, {"feature_updates": [{"feature": "share.version", "max_version_level": 0}]}, {}),
        (apis.RENEW_DELEGATION_TOKEN, {}, {}),
        (apis.ALTER_USER_SCRAM_CREDENTIALS, {"upsertions": [CREDENTIAL]}, {"results": [{"user": "a"}]}),
    ],
)
async def test_a_request_that_changes_nothing_has_no_line(lines, key, asked, response):
    image = replace(AFTER, scram=ScramImage({(1, "a"): "the same"}))
    await decide(key, asked, response, Images(image, image))
    assert lines() == []


async def test_a_key_store_that_is_set_again_has_a_line_because_it_is_reloaded(lines):
    settings = {"listener.name.tls.ssl.keystore.location": "/node.pem", "log.roll.ms": "5"}
    image = MetadataImage(configs=ConfigsImage({ConfigResource(4, ""): settings}))
    configs = [{"name": name, "value": value} for name, value in settings.items()]
    request = {"resources": [{**BROKER, "configs": configs}]}
    await decide(apis.INCREMENTAL_ALTER_CONFIGS, request, {"responses": [BROKER]}, Images(image, image))
    (line,) = lines()
    assert "keystore.location=/node.pem" in line and "log.roll.ms" not in line


@pytest.mark.parametrize(
    ("defaults", "expected"),
    [
        ({"": "7"}, "7 (inherited)"),
        ({"": "7", "1": "8", "2": "8"}, "8 (inherited)"),
        ({"": "7", "1": "8"}, "<default>"),
        ({"1": "8"}, "<default>"),
    ],
)
async def test_a_first_change_shows_the_value_that_all_brokers_have_applied(lines, defaults, expected):
    configs = {ConfigResource(4, name): {"log.retention.ms": value} for name, value in defaults.items()}
    before = MetadataImage(configs=ConfigsImage(configs), cluster=ClusterImage(brokers=dict.fromkeys((1, 2))))
    after = MetadataImage(configs=ConfigsImage({ConfigResource(2, "t"): {"retention.ms": "1"}}))
    topic = {"resource_type": 2, "resource_name": "t"}
    request = {"resources": [{**topic, "configs": [{"name": "retention.ms", "value": "1"}]}]}
    await decide(apis.INCREMENTAL_ALTER_CONFIGS, request, {"responses": [topic]}, Images(before, after))
    assert lines() == [f'action=alter-settings topic=t set:retention.ms=1 old:retention.ms="{expected}"']
