"""Settings of topics, brokers and others. Counterpart: `Admin.describeConfigs`, `Admin.incrementalAlterConfigs`."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import batched
from typing import Final, NamedTuple

from client.client import ANYONE, CONTROLLER, Client
from client.errors import DENIED, ClientError, RefusedError, check
from common.digits import is_digits
from protocol.errors import ErrorCode
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse

TOPIC: Final = 2
BROKER: Final = 4
BROKER_LOGGER: Final = 8
GROUP: Final = 32
SET: Final = 0
DELETE: Final = 1
APPEND: Final = 2
SUBTRACT: Final = 3
STATIC: Final = 4
"""The DescribeConfigs `config_source` of a value from a broker's static configuration."""
DEFAULT: Final = 5
"""The DescribeConfigs `config_source` of a default value."""
RESOURCES_PER_REQUEST: Final = 200
"""How many topics or groups one request should name. A controller refuses to write more than 10,000 records at once."""


class Resource(NamedTuple):
    type: int
    name: str


Entry = DescribeConfigsResponse.DescribeConfigsResourceResult


def describe_configs(
    client: Client,
    resources: Sequence[Resource],
    *,
    keys: Sequence[str] | None = None,
    synonyms: bool = False,
    to: int = ANYONE,
    skips_deleted: bool = False,
    skips_denied: bool = False,
) -> dict[Resource, list[Entry]]:
    """Returns the settings of each resource, or only the settings named in `keys`.

    `resources` may include at most one broker, because each broker must be asked for its own settings.

    For topics, `to` chooses the broker to ask. The choice can matter: where a topic does not override a setting, the
    result has that broker's default. With `skips_deleted`, unknown topics are left out instead of causing an error.
    With `skips_denied`, so are the resources whose settings the login may not read.
    """
    if not resources:
        return {}
    owner = _owner(resources[0], to)
    wanted = [
        DescribeConfigsRequest.DescribeConfigsResource(
            resource_type=each.type, resource_name=each.name, configuration_keys=None if keys is None else list(keys)
        )
        for each in resources
    ]
    request = DescribeConfigsRequest(resources=wanted, include_synonyms=synonyms)

    def attempt() -> dict[Resource, list[Entry]]:
        found: dict[Resource, list[Entry]] = {}
        for result in client.ask(request, DescribeConfigsResponse, owner).results:
            if skips_deleted and result.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                continue
            if skips_denied and result.error_code in DENIED:
                continue
            resource = Resource(result.resource_type, result.resource_name)
            check(result.error_code, result.error_message, "describe-configs", **_names(resource))
            found[resource] = result.configs
        return found

    return client.retry(attempt)


def describe_broker_configs(
    client: Client, brokers: Collection[int], *, keys: Sequence[str] | None = None, synonyms: bool = False
) -> dict[int, list[Entry]]:
    """Returns the settings of each broker, asking all of them concurrently."""

    def describe(broker: int) -> list[Entry]:
        resource = Resource(BROKER, str(broker))
        return describe_configs(client, [resource], keys=keys, synonyms=synonyms)[resource]

    return client.map_by_key(describe, brokers)


def _names(resource: Resource) -> dict[str, str]:
    """Returns the name of a topic or group as a dict of keyword arguments, such as `{"topic": "orders"}`.

    The result is empty for other types of resources. Pass it to `check`, which puts the name into authorization errors.
    """
    kind = {TOPIC: "topic", GROUP: "group"}.get(resource.type)
    return {} if kind is None else {kind: resource.name}


def alter_configs(
    client: Client,
    resource: Resource,
    changes: Mapping[str, str],
    deletions: Iterable[str] = (),
    *,
    validate_only: bool = False,
    operation: int = SET,
) -> None:
    """Sets `changes` and resets `deletions` to their defaults. Other settings are kept.

    If `operation` is APPEND or SUBTRACT, the settings must be lists. The values in `changes` are then the items to add
    or remove.
    """
    edits = [(name, operation, value) for name, value in changes.items()]
    owner = _find_changer(client, resource)
    errors = _alter(client, {resource: [*edits, *((name, DELETE, None) for name in deletions)]}, owner, validate_only)
    if errors:
        raise next(iter(errors.values()))


def alter_many_configs(
    client: Client, changes: Mapping[Resource, Mapping[str, str | None]], *, validate_only: bool = False
) -> dict[Resource, RefusedError]:
    """Changes the settings of many resources in few requests. The value None resets a setting.

    Returns the errors of the rejected resources.
    """
    by_owner: dict[int, list[tuple[Resource, list[tuple[str, int, str | None]]]]] = {}
    for resource, settings in changes.items():
        edits = [(name, DELETE if value is None else SET, value) for name, value in settings.items()]
        by_owner.setdefault(_find_changer(client, resource), []).append((resource, edits))
    errors: dict[Resource, RefusedError] = {}

    def alter_at(owner: int) -> None:
        for batch in batched(by_owner[owner], RESOURCES_PER_REQUEST, strict=False):
            errors.update(_alter(client, dict(batch), owner, validate_only))

    client.map_by_key(alter_at, by_owner)
    return errors


def _find_changer(client: Client, resource: Resource) -> int:
    """Returns the node that changes a resource's settings. A controller does so even for a broker that is down."""
    return CONTROLLER if client.of_controllers else _owner(resource, CONTROLLER)


def _alter(
    client: Client, edits: Mapping[Resource, Sequence[tuple[str, int, str | None]]], owner: int, validate_only: bool
) -> dict[Resource, RefusedError]:
    from protocol.messages.incremental_alter_configs import (
        IncrementalAlterConfigsRequest,
        IncrementalAlterConfigsResponse,
    )

    make = IncrementalAlterConfigsRequest.AlterableConfig
    altered = [
        IncrementalAlterConfigsRequest.AlterConfigsResource(
            resource_type=resource.type,
            resource_name=resource.name,
            configs=[make(name=name, config_operation=operation, value=value) for name, operation, value in some],
        )
        for resource, some in edits.items()
    ]
    request = IncrementalAlterConfigsRequest(resources=altered, validate_only=validate_only)

    def attempt() -> dict[Resource, RefusedError]:
        errors = {}
        for result in client.ask(request, IncrementalAlterConfigsResponse, owner).responses:
            if result.error_code:
                resource = Resource(result.resource_type, result.resource_name)
                error = RefusedError(result.error_code, result.error_message, "alter-configs", **_names(resource))
                if error.is_retriable:
                    raise error
                errors[resource] = error
        return errors

    return client.retry(attempt)


def config_resources(client: Client, resource_type: int | None = None) -> list[str]:
    """Lists the names of the configurable resources of one type, such as groups.

    Without `resource_type`, lists the client metrics subscriptions. Version 0 of ListConfigResources supports only that
    type.
    """
    from protocol.messages.list_config_resources import ListConfigResourcesRequest, ListConfigResourcesResponse

    def attempt() -> list[str]:
        version = 0 if resource_type is None else 1
        request = ListConfigResourcesRequest(resource_types=[] if resource_type is None else [resource_type])
        response = client.ask(request, ListConfigResourcesResponse, newest=version, oldest=version)
        check(response.error_code, operation="describe-configs")
        return sorted(each.resource_name for each in response.config_resources)

    return client.retry(attempt)


def _owner(resource: Resource, otherwise: int) -> int:
    """Returns the node to which a config request about `resource` must be sent.

    A broker's settings must be requested from that broker itself. For any other resource, the result is `otherwise`.
    """
    if resource.type not in (BROKER, BROKER_LOGGER) or not resource.name:
        return otherwise
    if not resource.name.isascii() or not is_digits(resource.name):
        raise ClientError(f"The name of a broker must be its id, not {resource.name}")
    return int(resource.name)
