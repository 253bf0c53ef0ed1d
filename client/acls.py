"""Describes, creates and deletes ACLs. Counterpart: the ACL methods of KafkaAdminClient."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from client.client import Client
from client.errors import check
from protocol.acls import ANY, Operation, PatternType, Permission, ResourceType
from protocol.messages.create_acls import CreateAclsRequest, CreateAclsResponse
from protocol.messages.delete_acls import DeleteAclsRequest, DeleteAclsResponse
from protocol.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse


class Pattern(NamedTuple):
    """The resources that an ACL or a request applies to."""

    type: ResourceType
    name: str | None
    pattern: PatternType


class Entry(NamedTuple):
    """An ACL entry, which allows or denies an operation to a principal."""

    principal: str
    host: str
    operation: Operation
    permission: Permission


EVERYTHING = Pattern(ResourceType.ANY, None, PatternType.ANY)


def describe_acls(client: Client, pattern: Pattern) -> dict[Pattern, list[Entry]]:
    def attempt() -> dict[Pattern, list[Entry]]:
        request = DescribeAclsRequest(
            resource_type_filter=pattern.type,
            resource_name_filter=pattern.name,
            pattern_type_filter=pattern.pattern,
            principal_filter=None,
            host_filter=None,
            operation=ANY,
            permission_type=ANY,
        )
        response = client.ask(request, DescribeAclsResponse)
        check(response.error_code, response.error_message, "describe")
        return {
            Pattern(ResourceType(each.resource_type), each.resource_name, PatternType(each.pattern_type)): [
                Entry(acl.principal, acl.host, Operation(acl.operation), Permission(acl.permission_type))
                for acl in each.acls
            ]
            for each in response.resources
        }

    return client.retry(attempt)


def create_acls(client: Client, pattern: Pattern, entries: Iterable[Entry]) -> None:
    create_all_acls(client, {pattern: entries})


def create_all_acls(client: Client, acls: Mapping[Pattern, Iterable[Entry]]) -> None:
    """Creates all the ACLs with one request. Raises RefusedError if the cluster rejects any of them."""
    creations = [
        CreateAclsRequest.AclCreation(
            resource_type=pattern.type,
            resource_name=pattern.name or "",
            resource_pattern_type=pattern.pattern,
            principal=entry.principal,
            host=entry.host,
            operation=entry.operation,
            permission_type=entry.permission,
        )
        for pattern, entries in acls.items()
        for entry in entries
    ]

    def attempt() -> None:
        for result in client.ask(CreateAclsRequest(creations=creations), CreateAclsResponse).results:
            check(result.error_code, result.error_message, "alter")

    client.retry(attempt)


def delete_acls(client: Client, pattern: Pattern, entries: Iterable[Entry]) -> None:
    """Deletes the given ACL entries from a resource pattern.

    If `entries` is empty, all of the pattern's entries are deleted.
    """
    _delete(client, [_filter(pattern, entry) for entry in entries] or [_filter(pattern, None)])


def delete_all_acls(client: Client, acls: Mapping[Pattern, Iterable[Entry]]) -> None:
    """Deletes exactly the given ACLs with one request, so that an interruption leaves all of them or none."""
    _delete(client, [_filter(pattern, entry) for pattern, entries in acls.items() for entry in entries])


def _delete(client: Client, filters: list[DeleteAclsRequest.DeleteAclsFilter]) -> None:
    def attempt() -> None:
        for result in client.ask(DeleteAclsRequest(filters=filters), DeleteAclsResponse).filter_results:
            check(result.error_code, result.error_message, "alter")

    client.retry(attempt)


def _filter(pattern: Pattern, entry: Entry | None) -> DeleteAclsRequest.DeleteAclsFilter:
    return DeleteAclsRequest.DeleteAclsFilter(
        resource_type_filter=pattern.type,
        resource_name_filter=pattern.name,
        pattern_type_filter=pattern.pattern,
        principal_filter=None if entry is None else entry.principal,
        host_filter=None if entry is None else entry.host,
        operation=ANY if entry is None else entry.operation,
        permission_type=ANY if entry is None else entry.permission,
    )
