"""Turns CreateAcls and DeleteAcls requests into metadata records.

Creating an existing ACL succeeds without writing a record. If an ACL matches several DeleteAcls filters, it is removed
once, and listed in the result of each filter. Counterpart: AclControlManager, and the checks of AclApis.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from broker.controller.event_queue import Steps
from broker.controller.view import MAX_RECORDS_PER_USER_OPERATION, ControllerResult, ControllerView, check_record_count
from broker.environment.environment import Random
from broker.metadata.image import Acl
from broker.metadata.image_records import VersionedRecord
from broker.security.acl_filter import AclFilter, FilteredAcls
from protocol.acls import ANY, CLUSTER_NAME, Operation, PatternType, Permission, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.features import MetadataVersion
from protocol.ids import Uuid
from protocol.java_address import parse_network
from protocol.messages.create_acls import CreateAclsRequest, CreateAclsResponse
from protocol.messages.delete_acls import DeleteAclsRequest, DeleteAclsResponse
from protocol.metadata.security import AccessControlEntryRecord, RemoveAccessControlEntryRecord

_RESOURCES: Final = frozenset(ResourceType) - {ResourceType.ANY}
_PATTERNS: Final = frozenset({PatternType.LITERAL, PatternType.PREFIXED})
_OPERATIONS: Final = frozenset(Operation) - {Operation.ANY}
_PERMISSIONS: Final = frozenset({Permission.DENY, Permission.ALLOW})

WIDE_MAX: Final = 20
"""The maximum number of wide filters in one DeleteAcls request. A filter is wide if it names neither a resource nor a
user, and so needs a scan of all ACLs."""


def create_acls(
    view: ControllerView, request: CreateAclsRequest, random: Random
) -> Steps[ControllerResult[CreateAclsResponse]]:
    known = view.image.acls.acls
    response = CreateAclsResponse()
    wanted: dict[Acl, None] = {}
    for creation in request.creations:
        result = CreateAclsResponse.AclCreationResult()
        response.results.append(result)
        try:
            wanted[_validate_creation(creation, view.image.features.metadata_version)] = None
        except ApiError as error:
            result.error_code, result.error_message = error.code, error.message
        yield
    names = {acl.resource_name for acl in wanted}
    present = {acl for acl in known.values() if acl.resource_name in names}
    yield
    records: list[VersionedRecord] = []
    for acl in wanted:
        if acl not in present:
            records.append((AccessControlEntryRecord(id=_new_id(known, random), **acl._asdict()), 0))
            yield
    check_record_count(records)
    return ControllerResult(records, response, is_atomic=True)


def delete_acls(view: ControllerView, request: DeleteAclsRequest) -> Steps[ControllerResult[DeleteAclsResponse]]:
    response = DeleteAclsResponse()
    removed: dict[Uuid, None] = {}
    acls = FilteredAcls(view.image.acls.acls, len(request.filters))
    if sum(each.resource_name_filter is None and each.principal_filter is None for each in request.filters) > WIDE_MAX:
        problem = f"More than {WIDE_MAX} filters name neither a resource nor a user."
        raise ApiError(ErrorCode.INVALID_REQUEST, problem)
    for requested in request.filters:
        yield
        result = DeleteAclsResponse.DeleteAclsFilterResult(error_message=None)
        response.filter_results.append(result)
        try:
            found = yield from acls.select(_filter(requested))
        except ApiError as error:
            result.error_code, result.error_message = error.code, error.message
            continue
        removed |= dict.fromkeys(acl_id for acl_id, _ in found)
        result.matching_acls = [
            DeleteAclsResponse.DeleteAclsMatchingAcl(error_message=None, **acl._asdict()) for _, acl in found
        ]
    if len(removed) > MAX_RECORDS_PER_USER_OPERATION:
        problem = f"The filters match {len(removed)} ACLs; {MAX_RECORDS_PER_USER_OPERATION} may be removed at once."
        raise ApiError(ErrorCode.INVALID_REQUEST, problem)
    records: list[VersionedRecord] = [(RemoveAccessControlEntryRecord(id=acl_id), 0) for acl_id in removed]
    return ControllerResult(records, response, is_atomic=True)


def _new_id(known: Mapping[Uuid, Acl], random: Random) -> Uuid:
    while (acl_id := random.uuid()) in known:
        pass
    return acl_id


def _validate_creation(creation: CreateAclsRequest.AclCreation, metadata_version: MetadataVersion) -> Acl:
    acl = Acl(
        creation.resource_type,
        creation.resource_name,
        creation.resource_pattern_type,
        creation.principal,
        creation.host,
        creation.operation,
        creation.permission_type,
    )
    problem = _problem_with(acl)
    if problem is not None:
        raise ApiError(ErrorCode.INVALID_REQUEST, problem)
    if "/" in acl.host:
        _check_network(acl.host, metadata_version)
    return acl


def _check_network(host: str, metadata_version: MetadataVersion) -> None:
    if not metadata_version.is_network_acl_supported:
        problem = f"Networks as hosts of ACLs need metadata.version {MetadataVersion.IBP_4_4_IV1} or later."
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, problem)
    try:
        parse_network(host)
    except ValueError as error:
        problem = f"'{host}' is not a network of the form 10.1.0.0/16 or 2001:db8::/32: {error}."
        raise ApiError(ErrorCode.INVALID_REQUEST, problem) from None


def _problem_with(acl: Acl) -> str | None:
    if acl.resource_type == ResourceType.CLUSTER and acl.resource_name != CLUSTER_NAME:
        return f"The only resource of type CLUSTER is {CLUSTER_NAME}."
    if not acl.resource_name:
        return "The resource has no name."
    if acl.resource_type not in _RESOURCES:
        return f"There are no resources of type {acl.resource_type}."
    if acl.pattern_type not in _PATTERNS:
        return f"The pattern of an ACL is literal or prefixed, and not {acl.pattern_type}."
    if acl.operation not in _OPERATIONS:
        return f"There is no operation {acl.operation}."
    if acl.permission_type not in _PERMISSIONS:
        return f"There is no permission {acl.permission_type}."
    if ":" not in acl.principal:
        return f"{acl.principal} is not a principal of the form User:NAME."
    if not acl.host:
        return "The host is empty; * stands for all."
    return None


def _filter(requested: DeleteAclsRequest.DeleteAclsFilter) -> AclFilter:
    found = AclFilter.of(requested)
    is_known = (
        found.resource_type in _RESOURCES | {ANY}
        and found.pattern_type in frozenset(PatternType)
        and found.operation in _OPERATIONS | {ANY}
        and found.permission_type in frozenset(Permission)
    )
    if not is_known:
        raise ApiError(ErrorCode.INVALID_REQUEST, "The filter contains an unknown value.")
    return found
