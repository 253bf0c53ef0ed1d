"""DescribeConfigs (API key 32), versions 1-4: the settings of topics, this broker, the cluster default, groups, client
metrics subscriptions and loggers.

Every key is returned with its source. On request, the response also has the key's documentation, and its synonyms in
order of precedence. Sensitive values are omitted. A broker describes only itself, so clients must ask each broker for
its own settings. `node_status.py` adds Barnabas-specific config keys that report the node's status. Counterpart:
ConfigHelper (KIP-133, KIP-226, KIP-1142).
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from broker.api.handlers import broker_loggers
from broker.api.handlers.config_changes import check_own_id
from broker.api.handlers.context import AnyContext, HandlerResult, NodeServices
from broker.api.handlers.node_status import (
    build_entry,
    describe_status,
    describe_statuses,
    find_only_status,
    has_access,
)
from broker.environment.time_slicing import slices
from broker.metadata.encoded import EncodedResponse, LongResponse
from broker.metadata.image import ConfigResource, ConfigResourceType
from broker.security.required_acls import owner_of_config
from config import dead_letters
from config.dynamic import ConfigEntry, ConfigSource
from protocol.acls import Operation
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.node_status import DEAD_LETTER_RULES, TIERED_PARTITIONS, VERIFY_TIERED, Access, Status
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from protocol.topic_names import topic_name_problem

if TYPE_CHECKING:
    from broker.replication.remote_tier import RemoteTier

Resource = DescribeConfigsRequest.DescribeConfigsResource
Result = DescribeConfigsResponse.DescribeConfigsResult
Config = DescribeConfigsResponse.DescribeConfigsResourceResult
Synonym = DescribeConfigsResponse.DescribeConfigsSynonym

RESOURCES_AT_ONCE = 32
REPLICAS_AT_ONCE = 128


def handle(request: DescribeConfigsRequest, context: AnyContext) -> HandlerResult:
    if len(request.resources) > RESOURCES_AT_ONCE:
        return _handle_slowly(request, context)
    if [each.configuration_keys for each in request.resources] == [[TIERED_PARTITIONS.key]] and _remote_tier(context):
        return _handle_tiered_partitions(request, context)
    keys = [key for each in request.resources for key in each.configuration_keys or ()]
    if len(request.resources) == len(keys) == 1 and VERIFY_TIERED.matches(keys[0]) and _remote_tier(context):
        return _verify_tiered_partition(request, keys[0], context)
    return DescribeConfigsResponse(results=[_result(resource, request, context) for resource in request.resources])


async def _handle_slowly(request: DescribeConfigsRequest, context: AnyContext) -> EncodedResponse:
    """Describes many resources in time slices, so that other requests are served in between.

    Requests for many resources are common: monitoring tools ask for all topics every few seconds.
    """
    response = LongResponse(DescribeConfigsResponse(), context.api_version, context.node.clock)
    for resources in slices(request.resources, RESOURCES_AT_ONCE):
        results = [_result(resource, request, context) for resource in resources]
        await response.add(DescribeConfigsResponse(results=results), len(results))
    return response.encoded()


async def _handle_tiered_partitions(request: DescribeConfigsRequest, context: AnyContext) -> EncodedResponse:
    """Returns the tiered storage status of this broker's partitions, as a DescribeConfigs response.

    The response has several results, each with the statuses of some of the partitions. It has no statuses if the
    request is denied, or if the requested resource is not this broker.
    """
    [resource], tier = request.resources, _remote_tier(context)
    assert tier is not None and isinstance(context.node, NodeServices)
    response = LongResponse(DescribeConfigsResponse(), context.api_version, context.node.clock)
    result = _result(resource, request, context)
    await response.add(DescribeConfigsResponse(results=[result]), 1)
    if not result.error_code and _is_one_broker(resource):
        for replicas in slices(list(context.node.replicas), REPLICAS_AT_ONCE):
            result.configs = [
                build_entry(TIERED_PARTITIONS, f"{TIERED_PARTITIONS.key}.{each.topic}-{each.partition}", each)
                for each in map(tier.status.describe, replicas)
                if each is not None
            ]
            await response.add(DescribeConfigsResponse(results=[result]), 1)
    return response.encoded()


async def _verify_tiered_partition(
    request: DescribeConfigsRequest, key: str, context: AnyContext
) -> DescribeConfigsResponse:
    [resource], tier = request.resources, _remote_tier(context)
    assert tier is not None and isinstance(context.node, NodeServices)
    result = _result(resource, request, context)
    wanted = re.fullmatch(r"([^:]+):([0-9]{1,9}):([0-9]{1,18})", key.removeprefix(VERIFY_TIERED.key))
    if not result.error_code and _is_one_broker(resource) and wanted is not None:
        try:
            replica = context.node.replicas.find(wanted[1], int(wanted[2]))
            if replica is None:
                raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            part = await tier.status.verify(replica, int(wanted[3]))
            result.configs = [build_entry(VERIFY_TIERED, key, part)]
        except ApiError as error:
            result.error_code, result.error_message = error.code, error.message or error.code.message
    return DescribeConfigsResponse(results=[result])


def _remote_tier(context: AnyContext) -> RemoteTier | None:
    return context.node.replicas.remote_tier if isinstance(context.node, NodeServices) else None


def _is_one_broker(resource: Resource) -> bool:
    return resource.resource_type == ConfigResourceType.BROKER and bool(resource.resource_name)


def _result(resource: Resource, request: DescribeConfigsRequest, context: AnyContext) -> Result:
    result = Result(resource_type=resource.resource_type, resource_name=resource.resource_name)
    alone = (
        find_only_status(resource.configuration_keys) if resource.resource_type == ConfigResourceType.BROKER else None
    )
    try:
        if alone is not None and alone.access is Access.ANYONE:
            result.configs = _describe_public(alone, request, context)
            return result
        if context.node.authorizer is not None and not _is_allowed_alone(resource, alone, context):
            context.require(
                Operation.DESCRIBE_CONFIGS, *owner_of_config(resource.resource_type, resource.resource_name)
            )
        if resource.resource_type == ConfigResourceType.BROKER_LOGGER:
            result.configs = _loggers(resource, context)
        else:
            entries = _entries(resource, context)
            result.configs = [_config(entry, request) for entry in entries]
            if _is_one_broker(resource):
                result.configs += describe_statuses(resource.configuration_keys, context)
    except ApiError as error:
        result.error_code = error.code
        result.error_message = error.message or error.code.message
    return result


def _describe_public(status: Status[Any], request: DescribeConfigsRequest, context: AnyContext) -> list[Config]:
    if status is not DEAD_LETTER_RULES:
        return describe_status(status, context)
    rules = context.node.dynamic_config.layers.describe_broker([dead_letters.PREFIX, dead_letters.AUTO_CREATE])
    return [_config(entry, request) for entry in rules]


def _is_allowed_alone(resource: Resource, status: Status[Any] | None, context: AnyContext) -> bool:
    """Whether the sender may read a node status even without the DescribeConfigs permission.

    A node status is a Barnabas-specific DescribeConfigs key that reports the node's state. For some statuses, the
    weaker permission Describe on the cluster is enough. This exception applies only if that status is the only key
    requested for a specific broker.
    """
    if status is None or status.access is not Access.DESCRIBE or not _is_one_broker(resource):
        return False
    return has_access(status.access, context)


def _entries(resource: Resource, context: AnyContext) -> list[ConfigEntry]:
    layers, configs = context.node.dynamic_config.layers, context.node.metadata.image.configs
    name, names = resource.resource_name, resource.configuration_keys or None  # empty means all
    match resource.resource_type:
        case ConfigResourceType.TOPIC:
            problem = topic_name_problem(name)
            if problem is not None:
                raise ApiError(ErrorCode.INVALID_TOPIC_EXCEPTION, problem)
            if name not in context.node.metadata.image.topics.by_name:
                raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            return layers.describe_topic(configs.of_topic(name), names)
        case ConfigResourceType.BROKER:
            if not name:
                return layers.describe_cluster_default(names)
            check_own_id(name, context)
            return layers.describe_broker(names)
        case ConfigResourceType.GROUP:
            if not name:
                raise ApiError(ErrorCode.INVALID_REQUEST, "the name of a group must not be empty")
            return layers.describe_group(configs.of(ConfigResource(ConfigResourceType.GROUP, name)), names)
        case ConfigResourceType.CLIENT_METRICS:
            if not name:
                raise ApiError(ErrorCode.INVALID_REQUEST, "the name of a subscription must not be empty")
            return layers.describe_client_metrics(
                configs.of(ConfigResource(ConfigResourceType.CLIENT_METRICS, name)), names
            )
        case other:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"resources of type {other} have no configuration here")


def _config(entry: ConfigEntry, request: DescribeConfigsRequest) -> Config:
    return Config(
        name=entry.key.name,
        value=entry.value,
        read_only=entry.is_read_only,
        config_source=entry.source,
        is_sensitive=entry.key.is_sensitive,
        synonyms=_synonyms(entry) if request.include_synonyms else [],
        config_type=entry.key.type,
        documentation=(entry.key.documentation or None) if request.include_documentation else None,
    )


def _synonyms(entry: ConfigEntry) -> list[Synonym]:
    return [Synonym(name=each.name, value=each.value, source=each.source) for each in entry.synonyms]


def _loggers(resource: Resource, context: AnyContext) -> list[Config]:
    if not resource.resource_name:
        raise ApiError(ErrorCode.INVALID_REQUEST, "the broker's id must be given")
    check_own_id(resource.resource_name, context)
    return [
        Config(
            name=name,
            value=level,
            config_source=ConfigSource.DYNAMIC_BROKER_LOGGER,
        )
        for name, level in broker_loggers.levels(resource.configuration_keys or None).items()
    ]
