"""Who may read each status of a node, and which requests return it."""

import json
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from broker.node.saturation import LevelHistory
from broker.replication.log_reporter import LogReporter
from config.migration import SOURCE_KEY
from config.protection import PROTECTED
from protocol.acls import ANONYMOUS, CLUSTER_NAME, Operation, Permission, ResourceType
from protocol.errors import ErrorCode
from protocol.extensions.apply_status import ApplyState, ApplyStatus
from protocol.extensions.log_recovery import RecoveryStatus
from protocol.extensions.node_status import REMOTE_CALLS, STATUSES, find_status
from protocol.extensions.refusals import RefusalKey, RefusalKind
from protocol.extensions.safeguards import Reason
from protocol.extensions.saturation_status import Saturation
from protocol.messages.create_acls import CreateAclsRequest, CreateAclsResponse
from protocol.messages.create_topics import CreateTopicsRequest
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from tests.unit.broker.tiering.tiered_cluster import TieredCluster

SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    "barnabas.backup.url": "s3://bucket/backup",
}
USERS = {
    "nobody": [],
    "describes": [Operation.DESCRIBE],
    "alters": [Operation.ALTER],
    "reads-settings": [Operation.DESCRIBE_CONFIGS],
    "administrator": [Operation.DESCRIBE_CONFIGS, Operation.ALTER],
}
"""Their permissions on the cluster. Alter implies Describe."""
NO, PART, ALL = "refused", "without details", "whole"
LISTED = [
    "barnabas.backup.status.state",
    "barnabas.backup.status.shared.disk",
    "barnabas.tiered.status.error",
    "barnabas.safeguards.status",
    "barnabas.recovery.status",
    "barnabas.gateway.status.error",
]
"""A request without keys returns these."""
OUTCOMES = {
    **dict.fromkeys(LISTED, (NO, NO, NO, ALL, ALL)),
    "barnabas.access.status": (NO, NO, NO, ALL, ALL),
    "barnabas.apply.status": (PART, PART, PART, ALL, ALL),
    "barnabas.hosts.status": (NO, NO, NO, ALL, ALL),
    "barnabas.controllers.status": (NO, NO, NO, ALL, ALL),
    "barnabas.dead.letter.rules": (ALL, ALL, ALL, ALL, ALL),
    "barnabas.differences.status": (NO, NO, NO, ALL, ALL),
    "barnabas.forecast.status": (NO, NO, NO, ALL, ALL),
    "barnabas.health.status": (NO, ALL, ALL, ALL, ALL),
    "barnabas.migration.status": (NO, NO, NO, ALL, ALL),
    "barnabas.protection.status.": (ALL, ALL, ALL, ALL, ALL),
    "barnabas.refusals.status": (NO, NO, NO, PART, ALL),
    "barnabas.rest.keys.normalized": (ALL, ALL, ALL, ALL, ALL),
    "barnabas.saturation.status": (NO, NO, NO, PART, ALL),
    "barnabas.scrub.start.0": (NO, NO, NO, NO, ALL),
    "barnabas.scrub.status": (NO, NO, NO, ALL, ALL),
    "barnabas.settings.status": (NO, NO, NO, NO, ALL),
    "barnabas.tiered.status.partitions": (NO, NO, NO, ALL, ALL),
    "barnabas.tiered.verify.tiered:0:0": (NO, NO, NO, ALL, ALL),
}
"""For each of USERS, if the request names only this key."""
ONLY_ALONE = [
    "barnabas.apply.status",
    "barnabas.dead.letter.rules",
    "barnabas.protection.status.",
    "barnabas.rest.keys.normalized",
    "barnabas.tiered.status.partitions",
    "barnabas.tiered.verify.tiered:0:0",
]
WITH_DETAILS = ["barnabas.apply.status", "barnabas.refusals.status", "barnabas.saturation.status"]
DETAIL = "confidential"
KEEPS_ALL = {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}


async def describe(cluster, keys, name="1"):
    """Returns the entries, or None if the user is refused."""
    resource = DescribeConfigsRequest.DescribeConfigsResource(
        resource_type=4, resource_name=name, configuration_keys=keys
    )
    response = await cluster.ask(DescribeConfigsRequest(resources=[resource]), 4, DescribeConfigsResponse)
    errors = {each.error_code for each in response.results}
    if errors == {ErrorCode.CLUSTER_AUTHORIZATION_FAILED}:
        assert not any(each.value for result in response.results for each in result.configs if ".status" in each.name)
        return None
    assert errors == {ErrorCode.NONE}
    return {each.name: each.value for result in response.results for each in result.configs}


def classify(key, entries):
    if entries is None:
        return NO
    assert entries, key
    return PART if key in WITH_DETAILS and DETAIL not in entries[key] else ALL


async def fill_statuses(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    node = cluster.machines[0].node
    copy = CreateTopicsRequest.CreatableTopic(name="copy", num_partitions=1, replication_factor=1)
    copy.configs = [CreateTopicsRequest.CreatableTopicConfig(name=SOURCE_KEY, value="source")]
    await node.quorum.controller.handle(CreateTopicsRequest(topics=[copy]), 7, is_migration=True)
    await cluster.configure({**KEEPS_ALL, PROTECTED: "true"})
    node.cluster_file.update(ApplyStatus(broker=1, state=ApplyState.FAILED, file=DETAIL, reason=DETAIL))
    node.broker.refusals.add(RefusalKey(RefusalKind.JOBS_DROPPED, group=DETAIL))
    node.broker.replicas.safeguards.update(Reason.STRAY_LOG, "folder", "why")
    node.broker.backup.shared_disk.directory = "/data"
    node.gateway = SimpleNamespace(problems=["there is no console"], describe_registry=lambda: None)


async def permit(cluster, operations):
    acls = [
        CreateAclsRequest.AclCreation(
            resource_type=ResourceType.CLUSTER,
            resource_name=CLUSTER_NAME,
            principal=ANONYMOUS,
            host="*",
            operation=each,
            permission_type=Permission.ALLOW,
        )
        for each in (Operation.CLUSTER_ACTION, *operations)
    ]
    response = await cluster.ask(CreateAclsRequest(creations=acls), 3, CreateAclsResponse)
    assert not any(each.error_code for each in response.results)


def find_saturation(history, with_users):
    return Saturation(1.0, {DETAIL: 1.0} if with_users else {})


def test_the_permissions_of_each_row_are_pinned():
    assert {find_status(key) for key in OUTCOMES} == {*STATUSES, *REMOTE_CALLS}


@pytest.mark.parametrize("user", USERS)
def test_each_key_keeps_its_permissions(user):
    cluster = TieredCluster(1, SETTINGS)
    expected = {key: outcomes[list(USERS).index(user)] for key, outcomes in OUTCOMES.items()}

    async def scenario():
        await fill_statuses(cluster)
        await permit(cluster, USERS[user])
        assert {key: classify(key, await describe(cluster, [key])) for key in OUTCOMES} == expected
        listed = await describe(cluster, None)
        together = await describe(cluster, [key for key in OUTCOMES if expected[key] != NO] + ["node.id"])
        if Operation.DESCRIBE_CONFIGS in USERS[user]:
            assert listed.keys() & OUTCOMES.keys() == set(LISTED)
            del together["node.id"]
            assert {key: classify(key, together) for key in together} == {
                key: outcome for key, outcome in expected.items() if outcome != NO and key not in ONLY_ALONE
            }
            assert await describe(cluster, ["barnabas.health.status"], name="") == {}
        else:
            assert listed is None and together is None
            assert await describe(cluster, ["barnabas.health.status"], name="") is None
        if user == "reads-settings":
            assert await describe(cluster, ["barnabas.refusals.status"]) == {"barnabas.refusals.status": "null"}
            assert await describe(cluster, ["barnabas.scrub.status", "barnabas.settings.status"]) is None
        [applied] = (await describe(cluster, ["barnabas.apply.status"], name="")).values()
        assert json.loads(applied)["state"] == "failed"
        assert len(await describe(cluster, ["barnabas.dead.letter.rules"], name="")) == 2

    with (
        patch.object(LevelHistory, "find_saturation", find_saturation),
        patch.object(LogReporter, "status", lambda reporter: RecoveryStatus(adjustments="some")),
    ):
        cluster.run(scenario)
