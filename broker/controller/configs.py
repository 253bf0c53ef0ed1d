"""Dynamic configuration: turns IncrementalAlterConfigs and AlterConfigs requests into metadata records.

Each resource succeeds or fails on its own, and is changed atomically. The older API, AlterConfigs, replaces all of a
resource's configuration: keys that the request does not name are removed. For a broker setting, a record is written
even if the value stays the same. That makes the broker reload a file named by the setting, such as a key store.

Counterpart: ConfigurationControlManager and the configuration handlers of ControllerApis (KIP-226, KIP-339).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from enum import IntEnum

from broker.controller.copies import check_condition, without_migration
from broker.controller.eligibility import add_min_isr_changes
from broker.controller.event_queue import Steps
from broker.controller.protection import check_settings, skip_kept_resets
from broker.controller.view import (
    NO_ERROR,
    ControllerResult,
    ControllerView,
    ListRules,
    ResultError,
    check_record_count,
)
from broker.metadata.dynamic_config import MIN_INSYNC_REPLICAS
from broker.metadata.image import ConfigResource, ConfigResourceType
from broker.metadata.image_records import VersionedRecord
from config.apply_messages import HISTORY_KEY
from config.migration import SOURCE_KEY
from config.protection import PROTECTED, list_kept_keys
from config.restore_keys import RESTORE_KEYS
from protocol.codec_runtime import STRING_BYTES_MAX
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.gateway_status import NORMALIZED_KEYS_KEY
from protocol.extensions.migration_call import CONDITION_KEY
from protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResponse
from protocol.messages.incremental_alter_configs import (
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from protocol.metadata.configs import ConfigRecord
from protocol.topic_names import topic_name_problem

CORDONED_LOG_DIRS = "cordoned.log.dirs"


class ConfigOperation(IntEnum):
    SET = 0
    DELETE = 1
    APPEND = 2
    SUBTRACT = 3


LIST_OPERATIONS = (ConfigOperation.APPEND, ConfigOperation.SUBTRACT)

Operations = Mapping[str, tuple[int, str | None]]


def incremental_alter_configs(
    view: ControllerView, request: IncrementalAlterConfigsRequest, *, is_migration: bool = False
) -> Steps[ControllerResult[IncrementalAlterConfigsResponse]]:
    counts = Counter((resource.resource_type, resource.resource_name) for resource in request.resources)
    records: list[VersionedRecord] = []
    response = IncrementalAlterConfigsResponse()
    for resource in request.resources:
        key = ConfigResource(resource.resource_type, resource.resource_name)
        operations = {config.name: (config.config_operation, config.value) for config in resource.configs}
        error = NO_ERROR
        try:
            _check_resource(key, counts[key])
            check_keys([config.name for config in resource.configs])
            check_values([each.name for each in resource.configs if lacks_value(each.config_operation, each.value)])
            may_change_marker = is_migration and CONDITION_KEY in operations
            if may_change_marker:
                check_condition(view.image, key, operations.pop(CONDITION_KEY)[1] or "")
            altered = altered_records(view, key, operations)
            records += altered if may_change_marker else without_migration(altered)
        except ApiError as failure:
            error = ResultError.of(failure)
        response.responses.append(
            IncrementalAlterConfigsResponse.AlterConfigsResourceResponse(
                error_code=error.code, error_message=error.message, resource_type=key.type, resource_name=key.name
            )
        )
        yield
    return (yield from _finish(view, records, response, request.validate_only))


def alter_configs(view: ControllerView, request: AlterConfigsRequest) -> Steps[ControllerResult[AlterConfigsResponse]]:
    counts = Counter((resource.resource_type, resource.resource_name) for resource in request.resources)
    records: list[VersionedRecord] = []
    response = AlterConfigsResponse()
    for resource in request.resources:
        key = ConfigResource(resource.resource_type, resource.resource_name)
        error = NO_ERROR
        try:
            _check_resource(key, counts[key])
            check_keys([config.name for config in resource.configs])
            check_values([config.name for config in resource.configs if config.value is None])
            replaced = _replaced_records(view, key, {config.name: config.value for config in resource.configs})
            records += without_migration(replaced)
        except ApiError as failure:
            error = ResultError.of(failure)
        response.responses.append(
            AlterConfigsResponse.AlterConfigsResourceResponse(
                error_code=error.code, error_message=error.message, resource_type=key.type, resource_name=key.name
            )
        )
        yield
    return (yield from _finish(view, records, response, request.validate_only))


def altered_records(view: ControllerView, resource: ConfigResource, operations: Operations) -> list[VersionedRecord]:
    """Returns the metadata records that apply IncrementalAlterConfigs operations to an existing resource, such as a
    topic."""
    current = view.image.configs.of(resource)
    new_values: Mapping[str, str | None] = {
        key: operate(view.rules, resource.type, key, operation, value, _find_list(view, resource, key, operation))
        for key, (operation, value) in operations.items()
    }
    if resource.type == ConfigResourceType.TOPIC:
        new_values = skip_kept_resets(resource.name, current, new_values)
    records = _change_records(view, resource, current, new_values)
    _check_exists(view, resource)
    return records


def _find_list(view: ControllerView, resource: ConfigResource, key: str, operation: int) -> str | None:
    """Returns the current value of a list-valued setting before an APPEND or SUBTRACT operation changes it. If the
    resource does not set the key itself, this is the inherited value."""
    if operation not in LIST_OPERATIONS or not view.rules.is_list(resource.type, key):
        return None
    configs = view.image.configs
    if (own := configs.of(resource).get(key)) is not None:
        return own
    return view.rules.inherited_value(resource, key, configs.of_broker(view.settings.node_id), configs.of_cluster())


def set_records(view: ControllerView, resource: ConfigResource, operations: Operations) -> list[VersionedRecord]:
    """Validates the initial configuration of a new resource, and returns the metadata records that set this
    configuration.
    """
    new_values = {
        key: operate(view.rules, resource.type, key, operation, value, None)
        for key, (operation, value) in operations.items()
    }
    return _change_records(view, resource, {}, new_values)


def _replaced_records(
    view: ControllerView, resource: ConfigResource, config: Mapping[str, str | None]
) -> list[VersionedRecord]:
    current = view.image.configs.of(resource)
    kept = {*config, *RESTORE_KEYS, HISTORY_KEY, SOURCE_KEY, NORMALIZED_KEYS_KEY, *list_kept_keys(current)}
    new_values = {**config, **{key: None for key in current if key not in kept}}
    records = _change_records(view, resource, current, new_values)
    _check_exists(view, resource)
    return records


def check_keys(names: Sequence[str]) -> None:
    if len(set(names)) != len(names):
        raise ApiError(ErrorCode.INVALID_REQUEST, "The request names a key of this resource more than once.")


def lacks_value(operation: int, value: str | None) -> bool:
    return value is None and operation != ConfigOperation.DELETE


def check_values(names_without_value: Sequence[str]) -> None:
    if names_without_value:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"These keys have no value: {', '.join(names_without_value)}.")


def _check_resource(resource: ConfigResource, count: int) -> None:
    if resource.type not in ConfigResourceType.ALL:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, f"The resource type {resource.type} is unknown.")
    if count > 1:
        raise ApiError(ErrorCode.INVALID_REQUEST, "The request names this resource more than once.")
    if resource.type == ConfigResourceType.TOPIC:
        if not resource.name:
            raise ApiError(ErrorCode.INVALID_REQUEST, "A default configuration for all topics cannot be set.")
        problem = topic_name_problem(resource.name)
        if problem is not None:
            raise ApiError(ErrorCode.INVALID_TOPIC_EXCEPTION, problem)
    if resource.type == ConfigResourceType.BROKER_LOGGER:
        raise ApiError(ErrorCode.INVALID_REQUEST, "Log levels must be set on the broker itself.")


def operate(
    rules: ListRules, resource_type: int, key: str, operation: int, value: str | None, current: str | None
) -> str | None:
    """Returns the new value of a configuration key after one SET, DELETE, APPEND or SUBTRACT operation, or None if the
    key is removed."""
    if operation == ConfigOperation.DELETE:
        return None
    if operation == ConfigOperation.SET:
        return value
    if operation not in LIST_OPERATIONS:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"{operation} is not a valid config operation.")
    if not rules.is_list(resource_type, key):
        raise ApiError(ErrorCode.INVALID_CONFIG, f"Nothing can be added to or taken from {key}: it is not a list.")
    if current is None:
        current = rules.default_value(resource_type, key)
    # Parsing a list drops repetitions and the whitespace around its entries, so a change ignores them too.
    entries = [entry.strip() for entry in (current or "").split(",") if entry.strip()]
    given = [entry.strip() for entry in (value or "").split(",")]
    if operation == ConfigOperation.SUBTRACT:
        return ",".join(dict.fromkeys(entry for entry in entries if entry not in given))
    return ",".join(dict.fromkeys([*entries, *given]))


def _change_records(
    view: ControllerView, resource: ConfigResource, current: Mapping[str, str], new_values: Mapping[str, str | None]
) -> list[VersionedRecord]:
    """Validates new values, and returns the records that store them. Every request's change passes through here."""
    _validate(view, resource, current, new_values)
    if resource.type == ConfigResourceType.TOPIC:
        new_values = check_settings(view, resource.name, current, new_values)
    return [
        (ConfigRecord(resource_type=resource.type, resource_name=resource.name, name=key, value=value), 0)
        for key, value in new_values.items()
        # A node that has run an older release for a while has dropped the protection, and needs the record again.
        if resource.type == ConfigResourceType.BROKER or value != current.get(key) or key == PROTECTED
    ]


def _validate(
    view: ControllerView, resource: ConfigResource, current: Mapping[str, str], new_values: Mapping[str, str | None]
) -> None:
    for key, value in new_values.items():
        _check_value(view, resource, key, value)
    config = {key: value for key, value in {**current, **new_values}.items() if value is not None}
    configs = view.image.configs
    try:
        view.rules.validate(resource, config, current, configs.of_broker(view.settings.node_id), configs.of_cluster())
    except ApiError as error:
        if resource.type == ConfigResourceType.BROKER and error.code == ErrorCode.INVALID_CONFIG:
            # Kafka's brokers answer this for keys of their own, and clients rely on it (KAFKA-13609).
            raise ApiError(ErrorCode.INVALID_REQUEST, error.message) from None
        raise


def _check_value(view: ControllerView, resource: ConfigResource, key: str, value: str | None) -> None:
    features = view.image.features
    if value is not None and len(value.encode()) > STRING_BYTES_MAX:
        raise ApiError(ErrorCode.INVALID_CONFIG, f"The value of {key} is longer than {STRING_BYTES_MAX} bytes.")
    if resource.type != ConfigResourceType.BROKER:
        return
    if key in RESTORE_KEYS and value != view.image.configs.of(resource).get(key):
        raise ApiError(ErrorCode.INVALID_CONFIG, f"{key} cannot be changed: only `barnabas restore` sets it.")
    # The ELR depends on this value, so it may neither differ between brokers nor be removed.
    if key == MIN_INSYNC_REPLICAS and features.is_elr_enabled:
        if resource.name:
            raise ApiError(ErrorCode.INVALID_CONFIG, f"With ELR enabled, {key} cannot be set for one broker.")
        if value is None:
            raise ApiError(ErrorCode.INVALID_CONFIG, f"With ELR enabled, {key} of the cluster cannot be removed.")
    if key == CORDONED_LOG_DIRS and not features.metadata_version.is_cordoned_log_dirs_supported:
        raise ApiError(ErrorCode.INVALID_CONFIG, f"{key} needs metadata.version 4.3-IV0 or later.")


def _check_exists(view: ControllerView, resource: ConfigResource) -> None:
    if resource.type == ConfigResourceType.TOPIC:
        if resource.name not in view.image.topics.by_name:
            raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"There is no topic '{resource.name}'.")
    elif resource.type == ConfigResourceType.BROKER and resource.name:
        cluster = view.image.cluster
        node_id = int(resource.name)
        if (
            node_id not in cluster.brokers
            and node_id not in cluster.controllers
            and node_id not in view.settings.voter_ids
        ):
            raise ApiError(ErrorCode.BROKER_ID_NOT_REGISTERED, f"There is no node with id {node_id}.")


def _finish[Response](
    view: ControllerView, records: list[VersionedRecord], response: Response, validate_only: bool
) -> Steps[ControllerResult[Response]]:
    check_record_count(records)
    return add_min_isr_changes(view, ControllerResult([] if validate_only else records, response, is_atomic=True))
