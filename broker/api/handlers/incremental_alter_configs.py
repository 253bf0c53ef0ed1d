"""IncrementalAlterConfigs (API key 44), versions 0-1: set, delete, append to and subtract from configurations.

This node validates changes to the settings of topics, brokers, groups and client metrics (`config_changes`). The
controller then stores them. Log levels are changed on this node only, and are not stored. Counterpart:
ConfigAdminManager (KIP-339, KIP-412).
"""

from __future__ import annotations

import logging
from collections.abc import Sequence

from broker.api.handlers import broker_loggers
from broker.api.handlers.config_changes import alter, check_broker, check_kind, check_own_id
from broker.api.handlers.context import HandlerResult, RequestContext
from broker.controller.config_rules import NodeConfigRules
from broker.controller.configs import LIST_OPERATIONS, ConfigOperation, check_keys, check_values, lacks_value, operate
from broker.metadata.image import ConfigResourceType
from broker.security import audit
from common.audit import logger as audit_logger
from protocol.messages.incremental_alter_configs import (
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)

Resource = IncrementalAlterConfigsRequest.AlterConfigsResource


def handle(request: IncrementalAlterConfigsRequest, context: RequestContext) -> HandlerResult:
    for resource in request.resources:
        if resource.resource_type == ConfigResourceType.BROKER:
            _resolve_lists_from_file(resource, context)
    return alter(
        request,
        IncrementalAlterConfigsResponse,
        lambda resource: _handle_locally(resource, request.validate_only, context),
        context,
    )


def _resolve_lists_from_file(resource: Resource, context: RequestContext) -> None:
    """Turns APPEND and SUBTRACT into SET for list settings whose value comes from this broker's properties file.

    The controller cannot see that file, so the broker has to compute the new list. All other list settings are left to
    the controller, so that concurrent changes do not overwrite each other.
    """
    layers = context.node.dynamic_config.layers
    for each in resource.configs:
        in_file = layers.static.original.get(each.name)
        if (
            each.config_operation in LIST_OPERATIONS
            and each.value is not None
            and in_file is not None
            and NodeConfigRules.is_list(ConfigResourceType.BROKER, each.name)
            and each.name not in layers.cluster_default
            and not (resource.resource_name and each.name in layers.broker)
        ):
            operation, each.config_operation = each.config_operation, ConfigOperation.SET
            each.value = operate(NodeConfigRules, ConfigResourceType.BROKER, each.name, operation, each.value, in_file)


def _handle_locally(resource: Resource, validate_only: bool, context: RequestContext) -> bool:
    name, changes = (
        resource.resource_name,
        [(each.name, each.config_operation, each.value) for each in resource.configs],
    )
    check_keys([each.name for each in resource.configs])
    check_values([key for key, operation, value in changes if lacks_value(operation, value)])
    check_kind(resource.resource_type)
    if resource.resource_type == ConfigResourceType.BROKER_LOGGER:
        check_own_id(name, context)
        _change_log_levels(name, changes, validate_only, context)
        return True
    if resource.resource_type == ConfigResourceType.BROKER:
        check_broker(resource, context)
    return False


def _change_log_levels(
    broker: str, changes: Sequence[broker_loggers.Change], validate_only: bool, context: RequestContext
) -> None:
    broker_loggers.change(changes, validate_only=True)
    changes = [each for each in changes if broker_loggers.has_effect(*each)]
    if validate_only or not changes:
        return
    fields = [
        (f"set:{name}", level) if operation == broker_loggers.SET else (f"unset:{name}", "")
        for name, operation, level in changes
    ]
    line = [audit.change("alter-log-levels", *fields, broker=broker)]
    # The change may turn the audit log itself off or on, and has to appear in both cases.
    was_enabled = audit_logger.isEnabledFor(logging.INFO)
    if was_enabled:
        context.node.audit.record(context.origin, line)
    broker_loggers.change(changes, validate_only=False)
    if not was_enabled:
        context.node.audit.record(context.origin, line)
