"""Quotas, users and ACLs that are so numerous that the response is built in parts."""

from __future__ import annotations

from broker.security.authorizer import Authorizer
from protocol.ids import Uuid
from protocol.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse
from protocol.messages.describe_client_quotas import DescribeClientQuotasRequest, DescribeClientQuotasResponse
from protocol.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
)
from protocol.metadata.security import AccessControlEntryRecord, UserScramCredentialRecord
from tests.support.quotas import quota_record
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import MiniNode, node_fixture

COUNT = 1_200
NAMES = [f"u{number}" for number in range(COUNT)]
KEY = "producer_byte_rate"
ANY, LITERAL, TOPIC = 1, 3, 2

node = node_fixture()


async def test_many_quotas_are_described_in_parts(node: MiniNode, client: WireClient) -> None:
    await node.publish(
        *(quota_record(KEY, number + 1.0, user=name) for number, name in enumerate(NAMES)),
        quota_record(KEY, 7.0, user="u3", client_id="c"),
    )
    component = DescribeClientQuotasRequest.ComponentData
    for asked, is_strict, found in (
        ([], False, [*((name, number + 1.0) for number, name in enumerate(NAMES)), ("u3", 7.0)]),
        ([component(entity_type="user", match_type=0, match="u3")], True, [("u3", 4.0)]),
        ([component(entity_type="user", match_type=0, match="u3")], False, [("u3", 4.0), ("u3", 7.0)]),
        ([component(entity_type="user", match_type=0, match="none")], True, []),
    ):
        request = DescribeClientQuotasRequest(components=asked, strict=is_strict)
        answer = await client.ask(request, 1, DescribeClientQuotasResponse)
        assert answer.entries is not None
        assert [(each.entity[-1].entity_name, each.values[0].value) for each in answer.entries] == found


async def test_many_users_are_described_in_parts(node: MiniNode, client: WireClient) -> None:
    await node.publish(
        *(
            UserScramCredentialRecord(
                name=name, mechanism=mechanism, salt=b"", stored_key=b"", server_key=b"", iterations=4096 * mechanism
            )
            for mechanism, names in ((1, NAMES), (2, [*NAMES[:3], "other"]))
            for name in names
        )
    )
    for asked in (None, ["u1", "other"]):
        users = None if asked is None else [DescribeUserScramCredentialsRequest.UserName(name=name) for name in asked]
        answer = await client.ask(
            DescribeUserScramCredentialsRequest(users=users), 0, DescribeUserScramCredentialsResponse
        )
        found = {
            each.user: [(info.mechanism, info.iterations) for info in each.credential_infos] for each in answer.results
        }
        assert len(found) == len(answer.results) and list(found) == (asked or [*NAMES, "other"])
        assert (found["u1"], found["other"]) == ([(1, 4096), (2, 8192)], [(2, 8192)])


async def test_many_acls_are_described_in_parts(node: MiniNode, client: WireClient) -> None:
    node.services.authorizer = Authorizer(["User:ANONYMOUS"], None)
    await node.publish(
        *(
            AccessControlEntryRecord(
                id=Uuid(number.to_bytes(16, "big")),
                resource_type=TOPIC,
                resource_name=f"t{number % 700}",
                pattern_type=LITERAL,
                principal=f"User:{name}",
                host="*",
                operation=3,
                permission_type=3,
            )
            for number, name in enumerate(NAMES)
        )
    )
    for name, count in ((None, COUNT), ("t5", 2), ("none", 0)):
        request = DescribeAclsRequest(
            resource_type_filter=ANY,
            resource_name_filter=name,
            pattern_type_filter=ANY,
            principal_filter=None,
            host_filter=None,
            operation=ANY,
            permission_type=ANY,
        )
        answer = await client.ask(request, 3, DescribeAclsResponse)
        found = {each.resource_name: [acl.principal for acl in each.acls] for each in answer.resources}
        assert len(found) == len(answer.resources) and sum(map(len, found.values())) == count
        assert found.get("t5", ["User:u5", "User:u705"]) == ["User:u5", "User:u705"]
