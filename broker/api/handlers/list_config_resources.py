"""ListConfigResources (API key 74), versions 0-1: the resources that can be configured.

Version 0 lists only client metrics subscriptions; version 1 lists all types (KIP-1142). Groups and subscriptions appear
only if they have settings. Counterpart: KafkaApis.handleListConfigResources.
"""

from __future__ import annotations

from collections.abc import Iterator

from broker.api.handlers import cluster_view
from broker.api.handlers.context import RequestContext
from broker.metadata.image import ConfigResourceType, MetadataImage
from protocol.errors import ApiError, ErrorCode
from protocol.messages.list_config_resources import ListConfigResourcesRequest, ListConfigResourcesResponse

Resource = ListConfigResourcesResponse.ConfigResource

LISTED = (
    ConfigResourceType.GROUP,
    ConfigResourceType.CLIENT_METRICS,
    ConfigResourceType.BROKER_LOGGER,
    ConfigResourceType.BROKER,
    ConfigResourceType.TOPIC,
)
"""The resource types that can be listed, in response order."""


def handle(request: ListConfigResourcesRequest, context: RequestContext) -> ListConfigResourcesResponse:
    version = context.api_version
    known = frozenset({ConfigResourceType.CLIENT_METRICS}) if version == 0 else ConfigResourceType.ALL
    requested = frozenset(request.resource_types) or known
    if not requested <= known:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION)
    image = context.node.metadata.image
    resources = []
    for resource_type in LISTED:
        if resource_type in requested:
            for name in _names(resource_type, image, context.listener_name):
                resource = Resource(resource_name=name)
                if version >= 1:
                    resource.resource_type = resource_type
                resources.append(resource)
    return ListConfigResourcesResponse(config_resources=resources)


def _names(resource_type: int, image: MetadataImage, listener_name: str) -> Iterator[str]:
    match resource_type:
        case ConfigResourceType.TOPIC:
            yield from image.topics.by_name
        case ConfigResourceType.BROKER | ConfigResourceType.BROKER_LOGGER:
            for broker, _ in cluster_view.reachable_brokers(image, listener_name, fenced=True):
                yield str(broker.id)
        case _:
            for resource in image.configs.resources:
                if resource.type == resource_type:
                    yield resource.name
