"""DescribeConfigs (API key 32), versions 1-4: the settings of topics, this broker, the cluster default, groups, client
metrics subscriptions and loggers.

Every key is returned with its source, and on request with its synonyms in order of precedence and its documentation.
Sensitive values are omitted. A broker describes only itself, so clients must ask each one. Counterpart: ConfigHelper
(KIP-133, KIP-226, KIP-1142).
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

import msgspec

from broker.api.handlers import broker_loggers
from broker.api.handlers.config_changes import check_own_id
from broker.api.handlers.context import AnyContext, HandlerResult, NodeServices
from broker.environment.time_slicing import slices
from broker.metadata.encoded import EncodedResponse, LongResponse
from broker.metadata.image import ConfigResource, ResourceType
from broker.security.required_acls import owner_of_config
from config import dead_letters
from config.cluster_settings import report_settings
from config.definition import Type
from config.dynamic import ConfigEntry, ConfigSource
from protocol.acls import Operation
from protocol.acls import ResourceType as AclResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.apply_status import APPLY_STATUS_KEY
from protocol.extensions.backup_status import SHARED_DISK_KEY
from protocol.extensions.client_access import CLIENT_ACCESS_KEY, ClientAccess
from protocol.extensions.controllers_status import CONTROLLERS_KEY
from protocol.extensions.dead_letter_rules import DEAD_LETTER_RULES_KEY
from protocol.extensions.forecast_status import FORECAST_STATUS_KEY
from protocol.extensions.gateway_status import GATEWAY_ERROR_KEY
from protocol.extensions.log_recovery import RECOVERY_STATUS_KEY, RecoveryStatus
from protocol.extensions.node_health import HEALTH_STATUS_KEY
from protocol.extensions.refusals import REFUSALS_KEY
from protocol.extensions.safeguards import SAFEGUARDS_KEY
from protocol.extensions.saturation_status import SATURATION_STATUS_KEY
from protocol.extensions.scrub_status import SCRUB_START_KEY, SCRUB_STATUS_KEY
from protocol.extensions.serialization import to_json
from protocol.extensions.settings_status import SETTINGS_STATUS_KEY
from protocol.extensions.tiering_status import PARTITIONS_KEY, STORE_ERROR_KEY, VERIFY_KEY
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
    if [each.configuration_keys for each in request.resources] == [[PARTITIONS_KEY]] and _remote_tier(context):
        return _handle_tiered_partitions(request, context)
    keys = [key for each in request.resources for key in each.configuration_keys or ()]
    if len(request.resources) == len(keys) == 1 and keys[0].startswith(VERIFY_KEY) and _remote_tier(context):
        return _verify_tiered_partition(request, keys[0], context)
    return DescribeConfigsResponse(results=[_result(resource, request, context) for resource in request.resources])


async def _handle_slowly(request: DescribeConfigsRequest, context: AnyContext) -> EncodedResponse:
    """Works in time slices, because monitoring tools request all topics every few seconds."""
    response = LongResponse(DescribeConfigsResponse(), context.api_version, context.node.clock)
    for resources in slices(request.resources, RESOURCES_AT_ONCE):
        results = [_result(resource, request, context) for resource in resources]
        await response.add(DescribeConfigsResponse(results=results), len(results))
    return response.encoded()


async def _handle_tiered_partitions(request: DescribeConfigsRequest, context: AnyContext) -> EncodedResponse:
    """Adds a result for each slice of the replicas, unless the request is refused or is not about this broker."""
    [resource], tier = request.resources, _remote_tier(context)
    assert tier is not None and isinstance(context.node, NodeServices)
    response = LongResponse(DescribeConfigsResponse(), context.api_version, context.node.clock)
    result = _result(resource, request, context)
    await response.add(DescribeConfigsResponse(results=[result]), 1)
    if not result.error_code and _is_one_broker(resource):
        for replicas in slices(list(context.node.replicas), REPLICAS_AT_ONCE):
            result.configs = [
                _status_entry(f"{PARTITIONS_KEY}.{each.topic}-{each.partition}", to_json(each).decode())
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
    wanted = re.fullmatch(r"([^:]+):([0-9]{1,9}):([0-9]{1,18})", key.removeprefix(VERIFY_KEY))
    if not result.error_code and _is_one_broker(resource) and wanted is not None:
        try:
            replica = context.node.replicas.find(wanted[1], int(wanted[2]))
            if replica is None:
                raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            part = await tier.status.verify(replica, int(wanted[3]))
            result.configs = [_status_entry(key, to_json(part).decode())]
        except ApiError as error:
            result.error_code, result.error_message = error.code, error.message or error.code.message
    return DescribeConfigsResponse(results=[result])


def _remote_tier(context: AnyContext) -> RemoteTier | None:
    return context.node.replicas.remote_tier if isinstance(context.node, NodeServices) else None


def _is_one_broker(resource: Resource) -> bool:
    return resource.resource_type == ResourceType.BROKER and bool(resource.resource_name)


def _result(resource: Resource, request: DescribeConfigsRequest, context: AnyContext) -> Result:
    result = Result(resource_type=resource.resource_type, resource_name=resource.resource_name)
    if resource.resource_type == ResourceType.BROKER and resource.configuration_keys == [APPLY_STATUS_KEY]:
        result.configs = _apply_status(resource, context)
        return result
    if resource.resource_type == ResourceType.BROKER and resource.configuration_keys == [DEAD_LETTER_RULES_KEY]:
        rules = context.node.dynamic_config.layers.describe_broker([dead_letters.PREFIX, dead_letters.AUTO_CREATE])
        result.configs = [_config(entry, request) for entry in rules]
        return result
    try:
        if context.node.authorizer is not None and not _may_read_health(resource, context):
            context.require(
                Operation.DESCRIBE_CONFIGS, *owner_of_config(resource.resource_type, resource.resource_name)
            )
        if resource.resource_type == ResourceType.BROKER_LOGGER:
            result.configs = _loggers(resource, context)
        else:
            entries = _entries(resource, context)
            result.configs = [_config(entry, request) for entry in entries]
            if _is_one_broker(resource):
                result.configs += _status(resource, context)
    except ApiError as error:
        result.error_code = error.code
        result.error_message = error.message or error.code.message
    return result


def _may_read_health(resource: Resource, context: AnyContext) -> bool:
    """The permission for DescribeLogDirs is enough for this key, because `can-stop` needs both."""
    is_health = _is_one_broker(resource) and resource.configuration_keys == [HEALTH_STATUS_KEY]
    return is_health and context.authorize(Operation.DESCRIBE, AclResourceType.CLUSTER, log=False)


def _entries(resource: Resource, context: AnyContext) -> list[ConfigEntry]:
    layers, configs = context.node.dynamic_config.layers, context.node.metadata.image.configs
    name, names = resource.resource_name, resource.configuration_keys or None  # empty means all
    match resource.resource_type:
        case ResourceType.TOPIC:
            problem = topic_name_problem(name)
            if problem is not None:
                raise ApiError(ErrorCode.INVALID_TOPIC_EXCEPTION, problem)
            if name not in context.node.metadata.image.topics.by_name:
                raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            return layers.describe_topic(configs.of_topic(name), names)
        case ResourceType.BROKER:
            if not name:
                return layers.describe_cluster_default(names)
            check_own_id(name, context)
            return layers.describe_broker(names)
        case ResourceType.GROUP:
            if not name:
                raise ApiError(ErrorCode.INVALID_REQUEST, "the name of a group must not be empty")
            return layers.describe_group(configs.of(ConfigResource(ResourceType.GROUP, name)), names)
        case ResourceType.CLIENT_METRICS:
            if not name:
                raise ApiError(ErrorCode.INVALID_REQUEST, "the name of a subscription must not be empty")
            return layers.describe_client_metrics(configs.of(ConfigResource(ResourceType.CLIENT_METRICS, name)), names)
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


def _status(resource: Resource, context: AnyContext) -> list[Config]:
    """Returns the state of the backup, tiered storage and safeguards as read-only entries for any Kafka client."""
    backup = context.node.backup
    entries = backup.status.as_entries() if backup is not None and backup.is_started else {}
    if backup is not None and backup.shared_disk.directory:
        entries = {**entries, SHARED_DISK_KEY: backup.shared_disk.directory}
    if (tier := _remote_tier(context)) is not None:
        entries = {**entries, STORE_ERROR_KEY: tier.status.store_error}
    if isinstance(context.node, NodeServices) and (active := context.node.replicas.safeguards.listed()):
        entries = {**entries, SAFEGUARDS_KEY: to_json(active).decode()}
    if isinstance(context.node, NodeServices) and (status := context.node.log_reporter.status()) != RecoveryStatus():
        entries = {**entries, RECOVERY_STATUS_KEY: to_json(status).decode()}
    if isinstance(context.node, NodeServices) and context.node.gateway_problems:
        entries = {**entries, GATEWAY_ERROR_KEY: "; ".join(context.node.gateway_problems)}
    for key in dict.fromkeys(resource.configuration_keys or ()):
        rate = re.fullmatch(re.escape(SCRUB_START_KEY) + "([0-9]{1,18})", key)
        if (rate or key == SCRUB_STATUS_KEY) and isinstance(context.node, NodeServices):
            if rate:
                context.require(Operation.ALTER, AclResourceType.CLUSTER)
                context.node.scrubber.start(int(rate[1]))
            entries = {**entries, key: to_json(context.node.scrubber.status()).decode()}
        elif key in _NODE_STATUS:
            entries = {**entries, key: to_json(_NODE_STATUS[key](context)).decode()}
        elif key in _BROKER_STATUS and isinstance(context.node, NodeServices):
            entries = {**entries, key: to_json(_BROKER_STATUS[key](context.node, context)).decode()}
    return [
        _status_entry(name, value)
        for name, value in entries.items()
        if not resource.configuration_keys or name in resource.configuration_keys
    ]


def _is_administrator(context: AnyContext) -> bool:
    return context.authorize(Operation.ALTER, AclResourceType.CLUSTER, log=False)


def _report_settings(context: AnyContext) -> object:
    context.require(Operation.ALTER, AclResourceType.CLUSTER)
    layers = context.node.dynamic_config.layers
    return report_settings(layers.static.original, layers.broker)


# These entries are in JSON, and are returned only to a request that names them.
_NODE_STATUS: Final[dict[str, Callable[[AnyContext], object]]] = {
    SETTINGS_STATUS_KEY: _report_settings,
    CONTROLLERS_KEY: lambda context: sorted(context.node.metadata.image.cluster.controllers),
}
_BROKER_STATUS: Final[dict[str, Callable[[NodeServices, AnyContext], object]]] = {
    FORECAST_STATUS_KEY: lambda node, context: node.forecast(),
    CLIENT_ACCESS_KEY: lambda node, context: ClientAccess(node.client_listener(), node.registry_status()),
    HEALTH_STATUS_KEY: lambda node, context: node.health(),
    SATURATION_STATUS_KEY: lambda node, context: node.saturation(_is_administrator(context)),
    REFUSALS_KEY: lambda node, context: node.report_refusals() if _is_administrator(context) else None,
}


def _apply_status(resource: Resource, context: AnyContext) -> list[Config]:
    """Every user may see the state, as on the metrics page, because `cluster health` waits for it."""
    if not isinstance(context.node, NodeServices) or (status := context.node.cluster_file.status()) is None:
        return []
    owner = owner_of_config(resource.resource_type, resource.resource_name)
    if not context.authorize(Operation.DESCRIBE_CONFIGS, *owner, log=False):
        status = msgspec.structs.replace(status, file="", reason="")
    return [_status_entry(APPLY_STATUS_KEY, to_json(status).decode())]


def _status_entry(name: str, value: str) -> Config:
    return Config(name=name, value=value, read_only=True, config_source=ConfigSource.DEFAULT, config_type=Type.STRING)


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
