"""CreateAcls and DeleteAcls, entry by entry and error by error."""

from __future__ import annotations

from typing import Any, cast

import pytest

from broker.controller.acls import WIDE_MAX, create_acls, delete_acls
from broker.controller.requests import ControllerRequests
from broker.controller.view import MAX_RECORDS_PER_USER_OPERATION, ControllerView
from broker.environment.time_slicing import run_to_completion
from broker.security.acl_filter import FEW
from broker.security.origin import Origin
from protocol.acls import ANY, Operation, PatternType, Permission, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.features import METADATA_VERSION
from protocol.messages.create_acls import CreateAclsRequest
from protocol.messages.delete_acls import DeleteAclsRequest
from tests.support.controller import SeededRandom, level_record, messages, replayed, view_of

Creation = CreateAclsRequest.AclCreation


def creation(**other: Any) -> Creation:
    values: dict[str, Any] = {
        "resource_type": ResourceType.TOPIC,
        "resource_name": "orders",
        "resource_pattern_type": PatternType.LITERAL,
        "principal": "User:alice",
        "host": "*",
        "operation": Operation.READ,
        "permission_type": Permission.ALLOW,
    }
    return Creation(**(values | other))


def a_filter(**other: Any) -> DeleteAclsRequest.DeleteAclsFilter:
    values: dict[str, Any] = {
        "resource_type_filter": ANY,
        "resource_name_filter": None,
        "pattern_type_filter": ANY,
        "principal_filter": None,
        "host_filter": None,
        "operation": ANY,
        "permission_type": ANY,
    }
    return DeleteAclsRequest.DeleteAclsFilter(**(values | other))


def with_acls(*creations: Creation) -> ControllerView:
    view = view_of()
    outcome = run_to_completion(create_acls(view, CreateAclsRequest(creations=list(creations)), SeededRandom()))
    assert not any(result.error_code for result in outcome.response.results)
    return view._replace(image=replayed(view.image, outcome.records))


@pytest.mark.parametrize(
    ("host", "code"),
    [
        ("localhost", 0),
        ("10.0.0.0/8", 0),
        ("10.1.2.3/08", 0),
        ("010.0.0.0/8", 0),
        ("2001:db8::/32", 0),
        *dict.fromkeys(
            ("10.0.0.0/33", "10.0.0.0/255.0.0.0", "10.0.0/8", "10.0.0.0/", "host/8"), ErrorCode.INVALID_REQUEST
        ).items(),
    ],
)
def test_hosts_are_refused_as_by_kafka(host: str, code: int) -> None:
    request = CreateAclsRequest(creations=[creation(host=host)])
    assert [
        each.error_code for each in run_to_completion(create_acls(view_of(), request, SeededRandom())).response.results
    ] == [code]
    older = run_to_completion(create_acls(view_of(level_record(METADATA_VERSION, 31)), request, SeededRandom()))
    expected = ErrorCode.UNSUPPORTED_VERSION if "/" in host else 0
    assert [each.error_code for each in older.response.results] == [expected]


def names(view: ControllerView) -> list[str]:
    return sorted(acl.resource_name for acl in view.image.acls.acls.values())


def test_an_existing_acl_is_not_written_again() -> None:
    view = with_acls(creation())
    request = CreateAclsRequest(creations=[creation(), creation(host="1.1.1.1"), creation(host="1.1.1.1")])
    outcome = run_to_completion(create_acls(view, request, SeededRandom(8)))
    assert [each.error_code for each in outcome.response.results] == [0, 0, 0]
    assert [each.host for each in messages(outcome.records)] == ["1.1.1.1"]


@pytest.mark.parametrize(
    "wrong",
    [
        {"resource_name": ""},
        {"resource_type": ResourceType.CLUSTER, "resource_name": "mine"},
        {"resource_type": ANY},
        {"resource_type": 99},
        {"resource_pattern_type": PatternType.MATCH},
        {"resource_pattern_type": ANY},
        {"operation": ANY},
        {"operation": 99},
        {"permission_type": ANY},
        {"principal": "alice"},
        {"host": ""},
    ],
)
def test_an_invalid_acl_does_not_affect_the_others(wrong: dict[str, Any]) -> None:
    request = CreateAclsRequest(creations=[creation(**wrong), creation()])
    outcome = run_to_completion(create_acls(view_of(), request, SeededRandom()))
    assert [each.error_code for each in outcome.response.results] == [ErrorCode.INVALID_REQUEST, 0]
    assert [each.resource_name for each in messages(outcome.records)] == ["orders"]


@pytest.mark.parametrize(
    ("asked", "left"),
    [
        ({}, []),
        ({"resource_name_filter": "orders"}, ["*", "ord", "ordinary"]),
        (
            {"resource_name_filter": "orders", "pattern_type_filter": PatternType.PREFIXED},
            ["*", "ord", "orders", "ordinary"],
        ),
        ({"resource_name_filter": "orders", "pattern_type_filter": PatternType.MATCH}, ["ordinary"]),
        ({"pattern_type_filter": PatternType.PREFIXED}, ["*", "orders", "ordinary"]),
        ({"principal_filter": "User:bob"}, ["*", "ord", "orders"]),
        ({"operation": Operation.WRITE}, ["*", "ord", "orders", "ordinary"]),
        ({"host_filter": "*", "permission_type": Permission.ALLOW}, []),
        ({"resource_type_filter": ResourceType.GROUP}, ["*", "ord", "orders", "ordinary"]),
    ],
)
@pytest.mark.parametrize("count", [2, FEW + 1])
def test_filters_select_the_acls_to_delete(asked: dict[str, Any], left: list[str], count: int) -> None:
    view = with_acls(
        creation(),
        creation(resource_name="ord", resource_pattern_type=PatternType.PREFIXED),
        creation(resource_name="*"),
        creation(resource_name="ordinary", principal="User:bob"),
    )
    outcome = run_to_completion(delete_acls(view, DeleteAclsRequest(filters=[a_filter(**asked)] * count)))
    gone = [sorted(acl.resource_name for acl in each.matching_acls) for each in outcome.response.filter_results]
    assert gone == [gone[0]] * count
    assert len(outcome.records) == len(gone[0])
    assert names(view._replace(image=replayed(view.image, outcome.records))) == left


def test_a_filter_of_an_unknown_kind_removes_nothing() -> None:
    view = with_acls(creation())
    outcome = run_to_completion(
        delete_acls(view, DeleteAclsRequest(filters=[a_filter(operation=99), a_filter(pattern_type_filter=9)]))
    )
    assert [each.error_code for each in outcome.response.filter_results] == [ErrorCode.INVALID_REQUEST] * 2
    assert outcome.records == []


def test_too_many_at_once_are_refused() -> None:
    many = [creation(resource_name=f"t{number}") for number in range(MAX_RECORDS_PER_USER_OPERATION + 1)]
    with pytest.raises(ApiError) as refusal:
        run_to_completion(create_acls(view_of(), CreateAclsRequest(creations=many), SeededRandom()))
    assert refusal.value.code == ErrorCode.POLICY_VIOLATION


def test_few_filters_may_look_at_all_acls() -> None:
    wide = [a_filter(host_filter=f"10.0.0.{number}") for number in range(WIDE_MAX + 1)]
    narrow = [a_filter(principal_filter="User:bob"), a_filter(resource_name_filter="other")]
    outcome = run_to_completion(delete_acls(with_acls(creation()), DeleteAclsRequest(filters=wide[1:] + narrow)))
    assert outcome.records == []
    with pytest.raises(ApiError) as refusal:
        run_to_completion(delete_acls(with_acls(creation()), DeleteAclsRequest(filters=wide)))
    assert refusal.value.code == ErrorCode.INVALID_REQUEST


async def test_without_an_authorizer_nobody_changes_acls() -> None:
    requests = ControllerRequests(*[cast(Any, None)] * 5)
    asker = Origin(1, "client", "User:ANONYMOUS", "127.0.0.1", "CONTROLLER")
    for request in (CreateAclsRequest(creations=[creation()]), DeleteAclsRequest(filters=[a_filter()])):
        with pytest.raises(ApiError) as refusal:
            await requests.handle(request, 3, asker)
        assert refusal.value.code == ErrorCode.SECURITY_DISABLED
