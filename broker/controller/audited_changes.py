"""Describes, for the audit log (`broker/security/audit.py`), the changes that a controller request has made.

Each function takes a request, its response and the images around it, and yields only what the request has changed.
Tools such as MirrorMaker repeat their requests all day, which would push the real changes out of the history.
Only fields that the function lists explicitly are logged, so passwords, salts and the HMACs of tokens cannot reach the
log.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import copy
from enum import IntEnum
from functools import partial
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from broker.metadata.config_keys import shown_value
from broker.metadata.image import EMPTY_IMAGE, ConfigResource, ConfigResourceType, MetadataImage
from broker.security.audit import AuditLog, Change, change, join_numbers
from broker.security.origin import Origin
from common.shielding import shield
from config.broker_changes import is_store_key
from config.dynamic import TOPIC_SYNONYMS, group_default_key
from config.keys import BROKER_KEYS
from protocol import apis
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.features import KRAFT_VERSION
from protocol.ids import uuid_to_string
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


class Images(NamedTuple):
    """The metadata just before and just after a request."""

    before: MetadataImage = EMPTY_IMAGE
    after: MetadataImage = EMPTY_IMAGE


def audit_request(
    audit: AuditLog, request: Message, origin: Origin, decided: asyncio.Future[Message], images: Sequence[Images]
) -> asyncio.Future[Message]:
    """Records the request's changes once they are committed, even if the returned future is cancelled.

    By then, `images` has one item. It stays empty for a request to Raft.
    """
    if request.SPEC.key not in _DESCRIPTIONS or getattr(request, "validate_only", False):
        return decided
    if decided.done():
        if decided.exception() is None:
            _record_outcome(audit, request, origin, images, decided)
        return decided
    decided.add_done_callback(partial(_record_outcome, audit, request, origin, images))
    return shield(decided)


def _record_outcome(
    audit: AuditLog, request: Message, origin: Origin, images: Sequence[Images], decided: asyncio.Future[Message]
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
        changes = _DESCRIPTIONS[request.SPEC.key](request, own, images[0] if images else Images())
        audit.record(origin, changes, is_metadata=True)


def _successful(results: list[Any]) -> Iterator[Any]:
    return (each for each in results if not each.error_code)


# Topics.


def _created_topics(request: Any, response: Any, images: Images) -> Iterator[Change]:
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


def _deleted_topics(_: Any, response: Any, images: Images) -> Iterator[Change]:
    for result in _successful(response.responses):
        yield change("delete-topic", topic=result.name, topic_id=uuid_to_string(result.topic_id))


def _added_partitions(request: Any, response: Any, images: Images) -> Iterator[Change]:
    counts = {topic.name: topic.count for topic in request.topics}
    for result in _successful(response.results):
        old = len(images.before.topics.by_name[result.name].partitions)
        yield change("add-partitions", topic=result.name, partitions=counts[result.name], old_partitions=old)


def _reassignments(request: Any, response: Any, images: Images) -> Iterator[Change]:
    targets = {
        (topic.name, each.partition_index): each.replicas for topic in request.topics for each in topic.partitions
    }
    for topic in response.responses:
        for result in _successful(topic.partitions):
            replicas = targets[topic.name, result.partition_index]
            old, new = (each.topics.by_name[topic.name].partitions[result.partition_index] for each in images)
            if replicas is None:
                yield change("cancel-reassignment", topic=topic.name, partition=result.partition_index)
            elif new != old:
                yield change(
                    "reassign",
                    topic=topic.name,
                    partition=result.partition_index,
                    replicas=join_numbers(replicas),
                    old_replicas=join_numbers(old.replicas),
                )


def _elections(request: Any, response: Any, images: Images) -> Iterator[Change]:
    kind = "unclean" if request.election_type == _UNCLEAN else "preferred"
    for topic in response.replica_election_results:
        if partitions := join_numbers(each.partition_id for each in _successful(topic.partition_result)):
            yield change("elect-leaders", type=kind, topic=topic.topic, partitions=partitions)


# Settings.


def _configs(action: str, request: Any, response: Any, images: Images) -> Iterator[Change]:
    requested = {(each.resource_type, each.resource_name): each.configs for each in request.resources}
    for result in _successful(response.responses):
        kind, name = result.resource_type, result.resource_name
        resource, edits = ConfigResource(kind, name), {each.name: each for each in requested[kind, name]}
        old, new = (each.configs.of(resource) for each in images)
        # AlterConfigs also removes the settings that it does not name.
        candidates = [*edits, *sorted(old.keys() - edits.keys())]
        keys = []
        for key in candidates:
            is_changed = old.get(key) != new.get(key)
            # Setting a key store again makes the broker load the file again.
            if is_changed or (key in edits and _is_reloaded(key, new)):
                keys.append(key)
        if keys:
            yield change(
                action,
                (_CONFIG_TYPES.get(kind, "resource"), name or _DEFAULT),
                *(_describe_edit(kind, edits[key]) for key in keys if key in edits),
                *((f"old:{key}", _describe_old_value(images.before, resource, key)) for key in keys),
            )


def _is_reloaded(key: str, settings: Mapping[str, str]) -> bool:
    return key in settings and is_store_key(key)


def _describe_edit(kind: int, edit: Any) -> tuple[str, str]:
    operation = _CONFIG_OPERATIONS[getattr(edit, "config_operation", 0)]
    return f"{operation}:{edit.name}", "" if operation == "unset" else shown_value(kind, edit.name, edit.value)


def _describe_old_value(image: MetadataImage, resource: ConfigResource, key: str) -> str:
    if (own := image.configs.of(resource).get(key)) is not None:
        return shown_value(resource.type, key, own)
    if (inherited := _find_inherited(image, resource, key)) is not None:
        return f"{shown_value(resource.type, key, inherited)} (inherited)"
    return _DEFAULT


def _find_inherited(image: MetadataImage, resource: ConfigResource, key: str) -> str | None:
    """Returns None unless the metadata has the value for all brokers. Their properties files are unknown here."""
    cluster = image.configs.of_cluster()
    if resource.type == ConfigResourceType.BROKER:
        return cluster.get(key)
    if resource.type == ConfigResourceType.TOPIC and key in TOPIC_SYNONYMS:
        default_key = TOPIC_SYNONYMS[key][0].name
    elif resource.type == ConfigResourceType.GROUP and group_default_key(key) in BROKER_KEYS:
        default_key = group_default_key(key)
    else:
        return None
    default = cluster.get(default_key)
    values = {image.configs.of_broker(each).get(default_key, default) for each in image.cluster.brokers}
    return values.pop() if len(values) == 1 else None


def _quotas(_request: Any, _response: Any, images: Images) -> Iterator[Change]:
    """Compares the images, because the first entry of a repeated entity takes effect despite its error, as in Kafka."""
    before, after = (each.client_quotas.entities for each in images)
    for entity in () if after is before else {**before, **after}:
        old, new = before.get(entity, {}), after.get(entity, {})
        if old != new:
            keys = [key for key in {**old, **new} if old.get(key) != new.get(key)]
            yield change(
                "alter-quotas",
                *((kind, _DEFAULT if name is None else name) for kind, name in entity),
                *((f"set:{key}", new[key]) if key in new else (f"unset:{key}", "") for key in keys),
                *((f"old:{key}", old.get(key, _DEFAULT)) for key in keys),
            )


def _features(request: Any, response: Any, images: Images) -> Iterator[Change]:
    failed = {each.feature for each in response.results if each.error_code}
    for update in request.feature_updates:
        if update.feature in failed:
            continue
        level, old_level = update.max_version_level, images.before.features.level(update.feature)
        if update.feature == KRAFT_VERSION:  # The image lacks its level, which Raft stores.
            yield change("update-feature", feature=update.feature, level=level)
        elif level != old_level:
            yield change("update-feature", feature=update.feature, level=level, old_level=old_level)


# ACLs, users and tokens.


def _created_acls(_request: Any, _response: Any, images: Images) -> Iterator[Change]:
    before, after = (each.acls.acls for each in images)
    for acl_id in () if after is before else after:
        if acl_id not in before:
            yield _acl_change("create-acl", after[acl_id])


def _deleted_acls(_: Any, response: Any, images: Images) -> Iterator[Change]:
    for result in _successful(response.filter_results):
        for acl in _successful(result.matching_acls):
            yield _acl_change("delete-acl", acl)


def _acl_change(action: str, acl: Any) -> Change:
    return change(
        action,
        permission=_name_of(Permission, acl.permission_type),
        acl_principal=acl.principal,
        host=acl.host,
        operation=_name_of(Operation, acl.operation),
        resource_type=_name_of(ResourceType, acl.resource_type),
        pattern=_name_of(PatternType, acl.pattern_type),
        resource=acl.resource_name,
    )


def _name_of(kind: type[IntEnum], number: int) -> str:
    return next((each.name for each in kind if each == number), str(number))


def _users(request: Any, response: Any, images: Images) -> Iterator[Change]:
    from protocol.sasl.scram import MECHANISMS_BY_TYPE  # few nodes ever have users

    succeeded = {each.user for each in _successful(response.results)}
    for action, credentials in (("delete-credential", request.deletions), ("set-credential", request.upsertions)):
        for each in credentials:
            old, new = (image.scram.credentials.get((each.mechanism, each.name)) for image in images)
            if each.name in succeeded and new != old:
                yield change(action, user=each.name, mechanism=MECHANISMS_BY_TYPE[each.mechanism].name)


def _created_token(_: Any, response: Any, images: Images) -> Iterator[Change]:
    owner = f"{response.principal_type}:{response.principal_name}"
    yield change("create-token", token_id=response.token_id, owner=owner, expiry_ms=response.expiry_timestamp_ms)


def _token_expiry(action: str, _: Any, response: Any, images: Images) -> Iterator[Change]:
    """Describes the renewal or expiry of a delegation token. The token itself is not named: the request contains only
    the token's HMAC, which serves as the token's password.
    """
    if images.after.delegation_tokens != images.before.delegation_tokens:
        yield change(action, expiry_ms=response.expiry_timestamp_ms)


# Nodes.


def _node(action: str, id_field: str, request: Any, _: Any, images: Images) -> Iterator[Change]:
    yield change(action, node=getattr(request, id_field))


_DESCRIPTIONS: Final[Mapping[int | None, Callable[[Any, Any, Images], Iterator[Change]]]] = {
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
