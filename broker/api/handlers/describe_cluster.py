"""DescribeCluster (API key 60), versions 0-2: the cluster id and the brokers, optionally with fenced ones (version 2).

A controller listener lists the controllers and their leader instead. From version 1, the client states which endpoint
type it expects (KIP-919).
"""

from __future__ import annotations

from typing import Final

from broker.api.handlers import cluster_view
from broker.api.handlers.context import AnyContext, ControllerServices
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse

Node = DescribeClusterResponse.DescribeClusterBroker

BROKER_ENDPOINT: Final = 1
CONTROLLER_ENDPOINT: Final = 2


def handle(request: DescribeClusterRequest, context: AnyContext) -> DescribeClusterResponse:
    is_controller = context.node.config.is_controller_listener(context.listener_name)
    if is_controller and not context.node.metadata.image.features.metadata_version.is_controller_registration_supported:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, "this metadata.version does not know controller registrations")
    own_type = CONTROLLER_ENDPOINT if is_controller else BROKER_ENDPOINT
    _check_endpoint_type(request.endpoint_type, own_type, context.api_version)
    response = _controllers(context) if is_controller else _brokers(request, context)
    if context.api_version >= 1:
        response.endpoint_type = own_type
    if request.include_cluster_authorized_operations:
        may_describe = context.authorize(Operation.DESCRIBE, ResourceType.CLUSTER)
        response.cluster_authorized_operations = context.operations(ResourceType.CLUSTER) if may_describe else 0
    return response


def _brokers(request: DescribeClusterRequest, context: AnyContext) -> DescribeClusterResponse:
    image = context.node.metadata.image
    brokers = [
        Node(
            broker_id=broker.id,
            host=where.host,
            port=where.port,
            rack=broker.rack,
            is_fenced=broker.fenced and context.api_version >= 2,
        )
        for broker, where in cluster_view.reachable_brokers(
            image, context.listener_name, fenced=request.include_fenced_brokers
        )
    ]
    own_id = context.node.config.node_id
    alive = [broker.id for broker, _ in cluster_view.reachable_brokers(image, context.listener_name)]
    return DescribeClusterResponse(
        cluster_id=context.node.cluster_id,
        controller_id=own_id if own_id in alive else next(iter(alive), -1),
        brokers=brokers,
    )


def _controllers(context: AnyContext) -> DescribeClusterResponse:
    controllers = context.node.metadata.image.cluster.controllers
    assert isinstance(context.node, ControllerServices)
    leader_id = context.node.quorum_leader()
    return DescribeClusterResponse(
        cluster_id=context.node.cluster_id,
        controller_id=-1 if leader_id is None else leader_id,
        brokers=[
            Node(broker_id=controller_id, host=where.host, port=where.port)
            for controller_id in sorted(controllers)
            if (where := controllers[controller_id].listeners.get(context.listener_name)) is not None
        ],
    )


def _check_endpoint_type(endpoint_type: int, own_type: int, version: int) -> None:
    if endpoint_type == own_type:
        return
    if version == 0:
        code = ErrorCode.INVALID_REQUEST
    elif endpoint_type in (BROKER_ENDPOINT, CONTROLLER_ENDPOINT):
        code = ErrorCode.MISMATCHED_ENDPOINT_TYPE
    else:
        code = ErrorCode.UNSUPPORTED_ENDPOINT_TYPE
    kind = "controller" if own_type == CONTROLLER_ENDPOINT else "broker"
    raise ApiError(code, f"this is a listener of a {kind}, the request is for endpoints of type {endpoint_type}")
