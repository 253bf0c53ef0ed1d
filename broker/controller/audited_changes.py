"""Describes, for the audit log (`broker/security/audit.py`), the changes that a controller request has made.

Each function takes a request, its response and the image from before it, and yields only the changes that succeeded.
Only fields that the function lists explicitly are logged, so passwords, salts and the HMACs of tokens cannot reach the
log.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import copy
from enum import IntEnum
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from broker.metadata.config_keys import shown_value
from broker.metadata.image import EMPTY_IMAGE, ConfigResource, ConfigResourceType, MetadataImage
from broker.security.audit import AuditLog, Change, change, join_numbers
from broker.security.origin import Origin
from common.shielding import shield
from protocol import apis
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.features import KRAFT_VERSION
from protocol.ids import uuid_to_string
from protocol.messages.alter_configs import AlterConfigsRequest
from protocol.schema import Message

_CONFIG_TYPES: Final = {
    ConfigResourceType.TOPIC: "topic",
    ConfigResourceType.BROKER: "broker",
    ConfigResourceType.GROUP: "group",
    ConfigResourceType.CLIENT_METRICS: "client_metrics",
}
_CONFIG_OPERATIONS: Final = ("set", "unset", "append", "subtract")
_UNCLEAN: Final = 1
_DEFAULT: Final = "<default>"


def audit_request(
    audit: AuditLog, request: Message, origin: Origin, decided: asyncio.Future[Message], before: Sequence[MetadataImage]
) -> asyncio.Future[Message]:
    """Records the request's changes once they are committed, even if the returned future is cancelled.

    By then, `before` has the image from which the request was decided. It stays empty for a request to Raft.
    """
    if request.SPEC.key not in _DESCRIPTIONS or getattr(request, "validate_only", False):
        return decided
    if decided.done():
        if decided.exception() is None:
            _record_outcome(audit, request, origin, before, decided)
        return decided
    decided.add_done_callback(partial(_record_outcome, audit, request, origin, before))
    return shield(decided)


def _record_outcome(
    audit: AuditLog, request: Message, origin: Origin, before: Sequence[MetadataImage], decided: asyncio.Future[Message]
) -> None:
    if decided.cancelled():
        return
    error = decided.exception()
    if isinstance(error, ApiError) and error.code == ErrorCode.NOT_CONTROLLER:
        # The next controller may commit the records, and it does not know who asked for them.
        unknown = change("unknown-outcome", request=type(request).__name__.removesuffix("Request"))
        audit.record(origin, [unknown], is_metadata=True)
    elif error is None and not getattr(response := decided.result(), "error_code", ErrorCode.NONE):
        # Later steps add to the response's lists, and empty them, while a long log is still being written.
        own = replace(response, **{name: copy(getattr(response, name)) for name in response.__struct_fields__})
        changes = _DESCRIPTIONS[request.SPEC.key](request, own, before[0] if before else EMPTY_IMAGE)
        audit.record(origin, changes, is_metadata=True)


def _successful(results: list[Any]) -> Iterator[Any]:
    return (each for each in results if not each.error_code)


# Topics.


def _created_topics(request: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    requested = {topic.name: topic for topic in request.topics}
    for result in _successful(response.topics):
        topic = requested[result.name]
        # The response to an old version lacks the number of partitions.
        partitions = max(result.num_partitions, topic.num_partitions, len(topic.assignments) or -1)
        is_raised = 0 < topic.replication_factor < result.replication_factor
        yield change(
            "create-topic",
            *([("requested_replication_factor", topic.replication_factor)] if is_raised else []),
            *(
                (f"set:{each.name}", shown_value(ConfigResourceType.TOPIC, each.name, each.value))
                for each in topic.configs
            ),
            topic=result.name,
            topic_id=uuid_to_string(result.topic_id),
            partitions=partitions,
            replication_factor=max(result.replication_factor, topic.replication_factor),
        )


def _deleted_topics(_: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    for result in _successful(response.responses):
        yield change("delete-topic", topic=result.name, topic_id=uuid_to_string(result.topic_id))


def _added_partitions(request: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    counts = {topic.name: topic.count for topic in request.topics}
    for result in _successful(response.results):
        old = len(before.topics.by_name[result.name].partitions)
        yield change("add-partitions", topic=result.name, partitions=counts[result.name], old_partitions=old)


def _reassignments(request: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    targets = {
        (topic.name, each.partition_index): each.replicas for topic in request.topics for each in topic.partitions
    }
    for topic in response.responses:
        for result in _successful(topic.partitions):
            replicas = targets[topic.name, result.partition_index]
            if replicas is None:
                yield change("cancel-reassignment", topic=topic.name, partition=result.partition_index)
            else:
                old = before.topics.by_name[topic.name].partitions[result.partition_index].replicas
                yield change(
                    "reassign",
                    topic=topic.name,
                    partition=result.partition_index,
                    replicas=join_numbers(replicas),
                    old_replicas=join_numbers(old),
                )


def _elections(request: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    kind = "unclean" if request.election_type == _UNCLEAN else "preferred"
    for topic in response.replica_election_results:
        if partitions := join_numbers(each.partition_id for each in _successful(topic.partition_result)):
            yield change("elect-leaders", type=kind, topic=topic.topic, partitions=partitions)


# Settings.


def _configs(action: str, request: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    requested = {(each.resource_type, each.resource_name): each.configs for each in request.resources}
    for result in _successful(response.responses):
        kind, name = result.resource_type, result.resource_name
        fields = [(_CONFIG_TYPES.get(kind, "resource"), name or _DEFAULT)]
        for each in requested[kind, name]:
            operation = _CONFIG_OPERATIONS[getattr(each, "config_operation", 0)]
            value = "" if operation == "unset" else shown_value(kind, each.name, each.value)
            fields.append((f"{operation}:{each.name}", value))
        old = before.configs.of(ConfigResource(kind, name))
        keys = [each.name for each in requested[kind, name]]
        if isinstance(request, AlterConfigsRequest):  # It also removes the settings that it does not name.
            keys += sorted(old.keys() - keys)
        fields += [(f"old:{key}", shown_value(kind, key, old[key]) if key in old else _DEFAULT) for key in keys]
        yield Change(action, fields)


def _quotas(request: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    def entity_of(entry: Any) -> tuple[tuple[str, str | None], ...]:
        return tuple(sorted({each.entity_type: each.entity_name for each in entry.entity}.items()))

    succeeded = set(map(entity_of, _successful(response.entries)))
    counts = Counter(map(entity_of, request.entries))
    for entry in request.entries:
        entity = entity_of(entry)
        # As in Kafka, the first entry of a repeated entity takes effect if it is valid, despite the error.
        is_repeated = counts.pop(entity, 0) > 1
        if entity in succeeded or is_repeated:
            old = before.client_quotas.entities.get(entity, {})
            yield change(
                "alter-quotas",
                *((kind, _DEFAULT if name is None else name) for kind, name in entity),
                *((f"unset:{each.key}", "") if each.remove else (f"set:{each.key}", each.value) for each in entry.ops),
                *([("outcome", "unknown")] if is_repeated else []),
                *((f"old:{each.key}", old.get(each.key, _DEFAULT)) for each in entry.ops),
            )


def _features(request: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    failed = {each.feature for each in response.results if each.error_code}
    for update in request.feature_updates:
        if update.feature not in failed:
            # The image lacks the level of kraft.version, which Raft stores.
            old = [] if update.feature == KRAFT_VERSION else [("old_level", before.features.level(update.feature))]
            yield change("update-feature", *old, feature=update.feature, level=update.max_version_level)


# ACLs, users and tokens.


def _created_acls(request: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    for acl, result in zip(request.creations, response.results, strict=True):
        if not result.error_code:
            yield _acl_change("create-acl", acl, acl.resource_pattern_type)


def _deleted_acls(_: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    for result in _successful(response.filter_results):
        for acl in _successful(result.matching_acls):
            yield _acl_change("delete-acl", acl, acl.pattern_type)


def _acl_change(action: str, acl: Any, pattern_type: int) -> Change:
    return change(
        action,
        permission=_name_of(Permission, acl.permission_type),
        acl_principal=acl.principal,
        host=acl.host,
        operation=_name_of(Operation, acl.operation),
        resource_type=_name_of(ResourceType, acl.resource_type),
        pattern=_name_of(PatternType, pattern_type),
        resource=acl.resource_name,
    )


def _name_of(kind: type[IntEnum], number: int) -> str:
    return next((each.name for each in kind if each == number), str(number))


def _users(request: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    from protocol.sasl.scram import MECHANISMS_BY_TYPE  # few nodes ever have users

    succeeded = {each.user for each in _successful(response.results)}
    for action, credentials in (("delete-credential", request.deletions), ("set-credential", request.upsertions)):
        for each in credentials:
            if each.name in succeeded:
                yield change(action, user=each.name, mechanism=MECHANISMS_BY_TYPE[each.mechanism].name)


def _created_token(_: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    owner = f"{response.principal_type}:{response.principal_name}"
    yield change("create-token", token_id=response.token_id, owner=owner, expiry_ms=response.expiry_timestamp_ms)


def _token_expiry(action: str, _: Any, response: Any, before: MetadataImage) -> Iterator[Change]:
    """Describes the renewal or expiry of a delegation token. The token itself is not named: the request contains only
    the token's HMAC, which serves as the token's password.
    """
    yield change(action, expiry_ms=response.expiry_timestamp_ms)


# Nodes.


def _node(action: str, id_field: str, request: Any, _: Any, before: MetadataImage) -> Iterator[Change]:
    yield change(action, node=getattr(request, id_field))


_DESCRIPTIONS: Final[Mapping[int | None, Callable[[Any, Any, MetadataImage], Iterator[Change]]]] = {
    apis.CREATE_TOPICS: _created_topics,
    apis.DELETE_TOPICS: _deleted_topics,
    apis.CREATE_PARTITIONS: _added_partitions,
    apis.ALTER_PARTITION_REASSIGNMENTS: _reassignments,
    apis.ELECT_LEADERS: _elections,
    apis.ALTER_CONFIGS: partial(_configs, "replace-settings"),
    apis.INCREMENTAL_ALTER_CONFIGS: partial(_configs, "alter-settings"),
    apis.ALTER_CLIENT_QUOTAS: _quotas,
    apis.UPDATE_FEATURES: _features,
    apis.CREATE_ACLS: _created_acls,
    apis.DELETE_ACLS: _deleted_acls,
    apis.ALTER_USER_SCRAM_CREDENTIALS: _users,
    apis.CREATE_DELEGATION_TOKEN: _created_token,
    apis.RENEW_DELEGATION_TOKEN: partial(_token_expiry, "renew-token"),
    apis.EXPIRE_DELEGATION_TOKEN: partial(_token_expiry, "expire-token"),
    apis.UNREGISTER_BROKER: partial(_node, "unregister-broker", "broker_id"),
    apis.UNREGISTER_CONTROLLER: partial(_node, "unregister-controller", "controller_id"),
    apis.ADD_RAFT_VOTER: partial(_node, "add-voter", "voter_id"),
    apis.REMOVE_RAFT_VOTER: partial(_node, "remove-voter", "voter_id"),
}
