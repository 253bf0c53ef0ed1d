"""The broker's validation of configuration changes, before the controller stores them.

A change to one broker's settings must be sent to that broker, because no other node can validate the resulting
settings. So this module rejects a change that names another broker's id. It also checks that this node could run with
the new settings, whether they are for this broker or are cluster-wide defaults. Each resource is checked separately,
and results are in request order. Counterpart: ConfigAdminManager.
"""

from __future__ import annotations

import asyncio
import inspect
from collections import Counter
from collections.abc import Callable, Generator, Mapping, Sequence
from typing import Any, Final, Protocol, TypeVar

from msgspec.structs import replace

from broker.api.handlers.context import AnyContext, HandlerResult, RequestContext
from broker.controller.config_rules import NodeConfigRules
from broker.controller.configs import operate
from broker.environment.deferred import then
from broker.environment.time_slicing import compute_in_slices, run_to_completion
from broker.metadata.image import ConfigResource, ConfigResourceType
from config.broker_changes import is_store_key, usable_settings
from config.definition import ConfigError
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse

RESOURCES_AT_ONCE: Final = 100
"""The number of resources that are validated before the handler checks whether it should yield to the event loop."""


type BrokerChange = AlterConfigsRequest.AlterConfigsResource | IncrementalAlterConfigsRequest.AlterConfigsResource


class NamedResource(Protocol):
    @property
    def resource_type(self) -> int: ...

    @property
    def resource_name(self) -> str: ...


R = TypeVar("R", bound=NamedResource)
Request = TypeVar("Request", AlterConfigsRequest, IncrementalAlterConfigsRequest)
Response = TypeVar("Response", AlterConfigsResponse, IncrementalAlterConfigsResponse)


def alter(
    request: Request, response: type[Response], handle_locally: Callable[[Any], bool], context: RequestContext
) -> HandlerResult:
    """Handles a request to alter configurations, and returns a result for every resource.

    Each resource is first passed to `handle_locally`, which raises ApiError if the change is invalid. If
    `handle_locally` returns True, the change is complete. If it returns False, the change is forwarded to the
    controller.

    Broker resources are authorized before they are validated. Validation opens the files that the settings name, so its
    errors could reveal information about those files.
    """

    def handle(resource: Any) -> bool:
        _authorize(resource, context)
        return handle_locally(resource)

    if any(is_store_key(each.name) for resource in request.resources for each in resource.configs):
        return _alter_stores(request, response, handle, context)
    return _alter(request, response, handle, context)


def _authorize(resource: NamedResource, context: RequestContext) -> None:
    """Raises ApiError if the resource is a broker or a broker's logger, and the sender may not alter it. The controller
    authorizes the other resource types.
    """
    if resource.resource_type in (ConfigResourceType.BROKER, ConfigResourceType.BROKER_LOGGER):
        context.require(Operation.ALTER_CONFIGS, ResourceType.CLUSTER)


async def _alter_stores(
    request: Request, response: type[Response], handle_locally: Callable[[Any], bool], context: RequestContext
) -> Any:
    """Handles a configuration change that names key stores or certificates.

    The key stores and certificates are loaded and checked first. Then `_alter` handles the request like any other.
    """
    problems: dict[int, ApiError] = {}
    for resource in request.resources:
        if resource.resource_type == ConfigResourceType.BROKER:
            stored = stored_settings(resource.resource_name, context)
            try:
                _authorize(resource, context)
                settings = settings_after(resource, stored, context)
                wanted = context.node.dynamic_config.layers.after(settings, stored, is_cluster_default=False)
                await context.node.dynamic_config.check_stores(wanted)
            except ConfigError as error:
                problems[id(resource)] = ApiError(ErrorCode.INVALID_REQUEST, error.for_clients)
            except ApiError:
                pass  # `handle_locally` reports the same error.

    def handle(resource: Any) -> bool:
        is_done = handle_locally(resource)
        if id(resource) in problems:
            raise problems[id(resource)]
        return is_done

    result = _alter(request, response, handle, context)
    return await result if inspect.iscoroutine(result) else result


def _alter(
    request: Request, response: type[Response], handle_locally: Callable[[Any], bool], context: RequestContext
) -> HandlerResult:
    if len(request.resources) > RESOURCES_AT_ONCE:
        return _alter_slowly(request, response, handle_locally, context)
    finished, others = run_to_completion(_split_resources(request.resources, handle_locally))
    if not others:
        return run_to_completion(_merge_results(request, response(), finished))
    result = context.forward(replace(request, resources=others))
    return then(result, lambda completed: run_to_completion(_merge_results(request, completed, finished)))


async def _alter_slowly(
    request: Request, response: type[Response], handle_locally: Callable[[Any], bool], context: RequestContext
) -> asyncio.Future[Response]:
    clock = context.node.clock
    finished, others = await compute_in_slices(_split_resources(request.resources, handle_locally), clock)
    forwarded = context.forward(replace(request, resources=others)) if others else None

    async def respond() -> Response:
        completed = response() if forwarded is None else await forwarded
        return await compute_in_slices(_merge_results(request, completed, finished), clock)

    return asyncio.get_running_loop().create_task(respond())


def _split_resources(
    resources: Sequence[R], handle_locally: Callable[[R], bool]
) -> Generator[None, None, tuple[dict[int, ApiError | None], list[R]]]:
    """Runs `handle_locally` on each resource, and splits the resources by the outcome.

    Returns a dict and a list. The dict has the resources that are finished. Its keys are their indexes in the request,
    and each value is an error, or None for success. The list has the resources that must go to the controller.
    """
    counts = Counter((resource.resource_type, resource.resource_name) for resource in resources)
    finished: dict[int, ApiError | None] = {}
    others: list[R] = []
    for index, resource in enumerate(resources):
        yield
        try:
            if counts[resource.resource_type, resource.resource_name] > 1:
                raise ApiError(ErrorCode.INVALID_REQUEST, "each resource must appear at most once")
            if handle_locally(resource):
                finished[index] = None
            else:
                others.append(resource)
        except ApiError as error:
            finished[index] = error
    return finished, others


def _merge_results(
    request: Request, response: Response, finished: Mapping[int, ApiError | None]
) -> Generator[None, None, Response]:
    """Adds the results that this broker produced itself (`finished`) to the controller's response, in request order."""
    stored = {(each.resource_type, each.resource_name): each for each in response.responses}
    responses = []
    for index, resource in enumerate(request.resources):
        yield
        if index not in finished:
            responses.append(stored[resource.resource_type, resource.resource_name])
            continue
        error = finished[index]
        responses.append(
            type(response).AlterConfigsResourceResponse(
                error_code=ErrorCode.NONE if error is None else error.code,
                error_message=None if error is None else error.message or error.code.message,
                resource_type=resource.resource_type,
                resource_name=resource.resource_name,
            )
        )
    response.responses = responses
    return response


def check_kind(resource_type: int) -> None:
    if resource_type not in ConfigResourceType.ALL:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"resources of type {resource_type} have no configuration here")


def check_own_id(name: str, context: AnyContext) -> None:
    own_id = context.node.config.node_id
    if name != str(own_id):
        raise ApiError(
            ErrorCode.INVALID_REQUEST, f"this is broker {own_id}, not {name!r}: send the request to that broker"
        )


def stored_settings(name: str, context: RequestContext) -> dict[str, str]:
    """Returns the dynamic settings that are stored for broker `name`, leaving out settings that this node cannot use.

    An empty name selects the cluster default.
    """
    stored = context.node.metadata.image.configs.of(ConfigResource(ConfigResourceType.BROKER, name))
    return usable_settings(stored, is_cluster_default=not name)


def altered_settings(
    stored: Mapping[str, str], changes: Sequence[tuple[str, int, str | None]], cluster_default: Mapping[str, str]
) -> dict[str, str]:
    """Returns a broker's dynamic settings after applying `changes`. Each change is (name, operation, value)."""
    settings = dict(stored)
    for name, operation, value in changes:
        current = settings.get(name, cluster_default.get(name))
        new = operate(NodeConfigRules, ConfigResourceType.BROKER, name, operation, value, current)
        if new is None:
            settings.pop(name, None)
        else:
            settings[name] = new
    return settings


def settings_after(resource: BrokerChange, stored: Mapping[str, str], context: RequestContext) -> dict[str, str]:
    """Returns the settings that a broker would have after a change."""
    if isinstance(resource, IncrementalAlterConfigsRequest.AlterConfigsResource):
        changes = [(each.name, each.config_operation, each.value) for each in resource.configs]
        return altered_settings(stored, changes, context.node.dynamic_config.layers.cluster_default)
    return {each.name: each.value for each in resource.configs if each.value is not None}


def check_broker(resource: BrokerChange, context: RequestContext) -> None:
    """Raises ApiError if a change would make this broker's settings, or the cluster's default settings, invalid."""
    name = resource.resource_name
    if name:
        check_own_id(name, context)
    stored, layers = stored_settings(name, context), context.node.dynamic_config.layers
    settings = settings_after(resource, stored, context)
    try:
        layers.check_broker(settings, stored, is_cluster_default=not name)
    except ConfigError as error:
        # Clients expect this code for a well-formed change that cannot be applied (KAFKA-13609).
        raise ApiError(ErrorCode.INVALID_REQUEST, error.for_clients) from error
