"""IncrementalAlterConfigs (API key 44), versions 0-1: set, delete, append to and subtract from configurations.

After local validation (`config_changes`), the controller stores changes for topics, brokers, groups and client metrics.
Log levels are changed here and not stored. Counterpart: ConfigAdminManager (KIP-339, KIP-412).
"""

from __future__ import annotations

import logging
from collections.abc import Sequence

from broker.api.handlers import broker_loggers
from broker.api.handlers.config_changes import alter, check_broker, check_kind, check_own_id
from broker.api.handlers.context import HandlerResult, RequestContext
from broker.controller.configs import check_keys, check_values, lacks_value
from broker.metadata.image import ResourceType
from broker.security import audit
from common.audit import logger as audit_logger
from protocol.messages.incremental_alter_configs import (
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)

Resource = IncrementalAlterConfigsRequest.AlterConfigsResource


def handle(request: IncrementalAlterConfigsRequest, context: RequestContext) -> HandlerResult:
    return alter(
        request,
        IncrementalAlterConfigsResponse,
        lambda resource: _handle_locally(resource, request.validate_only, context),
        context,
    )


def _handle_locally(resource: Resource, validate_only: bool, context: RequestContext) -> bool:
    name, changes = (
        resource.resource_name,
        [(each.name, each.config_operation, each.value) for each in resource.configs],
    )
    check_keys([each.name for each in resource.configs])
    check_values([key for key, operation, value in changes if lacks_value(operation, value)])
    check_kind(resource.resource_type)
    if resource.resource_type == ResourceType.BROKER_LOGGER:
        check_own_id(name, context)
        _change_log_levels(name, changes, validate_only, context)
        return True
    if resource.resource_type == ResourceType.BROKER:
        check_broker(resource, context)
    return False


def _change_log_levels(
    broker: str, changes: Sequence[broker_loggers.Change], validate_only: bool, context: RequestContext
) -> None:
    broker_loggers.change(changes, validate_only=True)
    if validate_only:
        return
    fields = [
        (f"set:{name}", level) if operation == broker_loggers.SET else (f"unset:{name}", "")
        for name, operation, level in changes
    ]
    line = [audit.change("alter-log-levels", *fields, broker=broker)]
    # The change may turn the audit log itself off or on, and has to appear in both cases.
    was_enabled = audit_logger.isEnabledFor(logging.INFO)
    audit.log_changes(context.origin, line)
    broker_loggers.change(changes, validate_only=False)
    if not was_enabled:
        audit.log_changes(context.origin, line)
