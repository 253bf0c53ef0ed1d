"""Defines the types with which the table in `broker.api.api` lists each API's required ACLs. Also checks the ACLs that
apply to a whole request.

An API can require ACLs at two levels:

- `RequiredAcls.whole` applies to the whole request. These ACLs are checked in order before the handler runs, and one
  denial fails the request.
- `RequiredAcls.each` applies to each topic, group or other item in the request. The handler checks these ACLs itself,
  and a denial fails only that item. A test verifies that handlers check no other ACLs.

A broker's own principal must be allowed these operations:

- `cluster-action`, for requests to other brokers.
- `create`, for the internal topics.
- `describe`, to look up offsets for the lag of groups.

Counterpart: AuthHelper.authorizeClusterOperation, AclEntry.authorizationError.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from broker.metadata.image import ConfigResourceType
from protocol.acls import CLUSTER_NAME, Operation, ResourceType
from protocol.errors import ApiError, ErrorCode

if TYPE_CHECKING:
    from broker.security.authorizer import Authorizer
    from broker.security.origin import Origin

REFUSALS: Final = {
    ResourceType.TOPIC: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ResourceType.GROUP: ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ResourceType.CLUSTER: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    ResourceType.TRANSACTIONAL_ID: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    ResourceType.DELEGATION_TOKEN: ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
    ResourceType.USER: ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
}


class RequiredAcl(NamedTuple):
    operation: Operation
    resource: ResourceType
    field: str = ""
    """The name of the request field that holds the resource's name. Empty if the resource is the cluster, because
    requests do not contain the cluster's name.
    """
    instead: Operation | None = None
    """An alternative to `operation`. It is enough if the client is allowed either of the two."""


class RequiredAcls(NamedTuple):
    whole: tuple[RequiredAcl, ...] = ()
    each: tuple[RequiredAcl, ...] = ()
    is_left_to_controller: bool = False
    """Whether the broker leaves the authorization to the active controller. The broker then forwards the request
    together with the client's principal.
    """


NOTHING: Final = RequiredAcls()
"""The requirements of an API that needs no ACL."""
LEFT_TO_CONTROLLER: Final = RequiredAcls(is_left_to_controller=True)


def requires(*whole: RequiredAcl, each: Iterable[RequiredAcl] = ()) -> RequiredAcls:
    assert all(acl.field or acl.resource is ResourceType.CLUSTER for acl in whole)
    return RequiredAcls(whole, tuple(each))


def of_cluster(operation: Operation, instead: Operation | None = None) -> RequiredAcl:
    return RequiredAcl(operation, ResourceType.CLUSTER, instead=instead)


def owner_of_config(config_type: int, name: str) -> tuple[ResourceType, str]:
    """Returns the resource whose ACLs protect a configuration. A topic or a group protects its own configuration, and
    the cluster protects all others.
    """
    if config_type == ConfigResourceType.TOPIC:
        return ResourceType.TOPIC, name
    return (
        (ResourceType.GROUP, name) if config_type == ConfigResourceType.GROUP else (ResourceType.CLUSTER, CLUSTER_NAME)
    )


def check(authorizer: Authorizer, origin: Origin, whole: Iterable[RequiredAcl], request: Any) -> None:
    """Raises ApiError if the sender is not authorized for the request."""
    for acl in whole:
        name = getattr(request, acl.field) if acl.field else CLUSTER_NAME
        if acl.instead is not None and authorizer.authorize(origin, acl.instead, acl.resource, name, log=False):
            continue
        if not authorizer.authorize(origin, acl.operation, acl.resource, name):
            raise ApiError(REFUSALS[acl.resource])
