"""Short builders for requests that change configuration."""

from __future__ import annotations

from protocol.messages.alter_configs import AlterConfigsRequest
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest

Resource = IncrementalAlterConfigsRequest.AlterConfigsResource


def alteration(resource_type: int, name: str, *keys: tuple[str, int, str | None]) -> Resource:
    """Returns the changes of one resource. Each is a key, an operation and a value."""
    configs = [
        IncrementalAlterConfigsRequest.AlterableConfig(name=key, config_operation=operation, value=value)
        for key, operation, value in keys
    ]
    return Resource(resource_type=resource_type, resource_name=name, configs=configs)


def altering(*resources: Resource, validate_only: bool = False) -> IncrementalAlterConfigsRequest:
    return IncrementalAlterConfigsRequest(resources=list(resources), validate_only=validate_only)


def replacing(resource_type: int, name: str, **keys: str | None) -> AlterConfigsRequest:
    """Returns the request that replaces all of a resource's configuration. Keys have underscores for dots."""
    configs = [
        AlterConfigsRequest.AlterableConfig(name=key.replace("_", "."), value=value) for key, value in keys.items()
    ]
    resource = AlterConfigsRequest.AlterConfigsResource(
        resource_type=resource_type, resource_name=name, configs=configs
    )
    return AlterConfigsRequest(resources=[resource])
