"""Validation for the ACL APIs: a request with an UNKNOWN enum value counts as malformed.

Counterpart: the checks in the constructors of Kafka's requests.
"""

from __future__ import annotations

from broker.network.server.outcome import CloseConnectionError
from broker.security.acl_filter import FilterRequest
from protocol.acls import UNKNOWN
from protocol.messages.create_acls import CreateAclsRequest
from protocol.messages.delete_acls import DeleteAclsRequest


def check_kinds(request: CreateAclsRequest | DeleteAclsRequest) -> None:
    """Raises CloseConnectionError if an ACL or filter in the request has an UNKNOWN (0) type, operation or
    permission.
    """
    if isinstance(request, DeleteAclsRequest):
        for each in request.filters:
            check_filter(each)
        return
    for acl in request.creations:
        if UNKNOWN in (acl.resource_type, acl.resource_pattern_type, acl.operation, acl.permission_type):
            raise CloseConnectionError("a request to create an ACL with a type, an operation or a permission of 0")


def check_filter(requested: FilterRequest) -> None:
    if UNKNOWN in (
        requested.resource_type_filter,
        requested.pattern_type_filter,
        requested.operation,
        requested.permission_type,
    ):
        raise CloseConnectionError("a request for ACLs with a type, an operation or a permission of 0")
