"""AlterConfigs (API key 33), versions 0-2, the legacy call: all of a resource's configuration is replaced.

Unlike IncrementalAlterConfigs, it cannot change log levels. Counterpart: ConfigAdminManager (KIP-133).
"""

from __future__ import annotations

from broker.api.handlers.config_changes import alter, check_broker, check_kind
from broker.api.handlers.context import HandlerResult, RequestContext
from broker.controller.configs import check_keys, check_values
from broker.metadata.image import ConfigResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResponse

Resource = AlterConfigsRequest.AlterConfigsResource


def handle(request: AlterConfigsRequest, context: RequestContext) -> HandlerResult:
    return alter(request, AlterConfigsResponse, lambda resource: _check(resource, context), context)


def _check(resource: Resource, context: RequestContext) -> bool:
    """Validates one resource of an AlterConfigs request, or raises ApiError.

    This is the `handle_locally` callback of `config_changes.alter`. It always returns False, which means that the
    change must still be forwarded to the controller.
    """
    check_keys([each.name for each in resource.configs])
    check_values([each.name for each in resource.configs if each.value is None])
    check_kind(resource.resource_type)
    if resource.resource_type == ConfigResourceType.BROKER_LOGGER:
        raise ApiError(ErrorCode.INVALID_REQUEST, "log levels can be changed only with IncrementalAlterConfigs")
    if resource.resource_type == ConfigResourceType.BROKER:
        check_broker(resource, context)
    return False
