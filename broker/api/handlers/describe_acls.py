"""DescribeAcls (API key 29), versions 1-3: the ACLs that match a filter, grouped by resource.

Without an authorizer it returns SECURITY_DISABLED. Counterpart: AclApis.handleDescribeAcls.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from typing import Final

from broker.api.handlers.acls import check_filter
from broker.api.handlers.context import AnyContext, HandlerResult
from broker.environment.time_slicing import group_by, portions
from broker.metadata.encoded import THINGS_AT_ONCE, EncodedResponse, encode_in_parts
from broker.metadata.image import Acl
from broker.security.acl_filter import AclFilter, Entry
from protocol.errors import ApiError, ErrorCode
from protocol.messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse

Resource = DescribeAclsResponse.DescribeAclsResource

type Pattern = tuple[int, str, int]

ACLS_AT_ONCE: Final = 1000


def handle(request: DescribeAclsRequest, context: AnyContext) -> HandlerResult:
    check_filter(request)
    if context.node.authorizer is None:
        raise ApiError(ErrorCode.SECURITY_DISABLED, "there is no authorizer")
    acls, wanted = context.node.metadata.image.acls.acls, AclFilter.of(request)
    if len(acls) > THINGS_AT_ONCE:
        return _respond_in_slices(acls.items(), wanted, context)
    found = group_by((acl for _, acl in wanted.select(acls.items())), _pattern)
    return _response(_resources(found.items()))


async def _respond_in_slices(acls: Iterable[Entry], wanted: AclFilter, context: AnyContext) -> EncodedResponse:
    """Builds the DescribeAcls response for a large number of ACLs, yielding to the event loop between time slices."""
    found: dict[Pattern, list[Acl]] = {}
    for some in portions(acls, ACLS_AT_ONCE):
        for _, acl in wanted.select(some):
            found.setdefault(_pattern(acl), []).append(acl)
        await asyncio.sleep(0)
    return await encode_in_parts(found.items(), _resources, _response, context.api_version, context.node.clock)


def _pattern(acl: Acl) -> Pattern:
    return acl.resource_type, acl.resource_name, acl.pattern_type


def _response(resources: list[Resource]) -> DescribeAclsResponse:
    return DescribeAclsResponse(resources=resources)


def _resources(found: Iterable[tuple[Pattern, Sequence[Acl]]]) -> list[Resource]:
    return [
        Resource(
            resource_type=resource_type,
            resource_name=name,
            pattern_type=pattern_type,
            acls=[
                DescribeAclsResponse.AclDescription(
                    principal=acl.principal, host=acl.host, operation=acl.operation, permission_type=acl.permission_type
                )
                for acl in about
            ],
        )
        for (resource_type, name, pattern_type), about in found
    ]
