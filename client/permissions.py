"""Finds out what a login may do, without trying it. None always means that the cluster does not say."""

from __future__ import annotations

from typing import Final

from client.client import Client
from client.cluster import has_cluster_permission
from client.errors import UnsupportedApiError
from client.private_calls import call_broker
from protocol.acls import Operation, ResourceType
from protocol.extensions.permission_call import CheckPermission
from protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse

_FOR_ALL_GROUP_TYPES: Final = 5
"""The last version of DescribeGroups that reports the authorized operations of a group that is not classic."""


def has_permission(client: Client, wanted: CheckPermission) -> bool | None:
    """Whether the login has a permission. Raises ClientError.

    A broker answers every question if the client's id is `ADMIN_CALLS_CLIENT_ID`. Apache Kafka and release 0.9.0 report
    only the authorized operations on the cluster, a topic or a group.
    """
    try:
        return call_broker(client, wanted, bool)
    except UnsupportedApiError:
        return _is_reported(client, wanted)


def has_topic_permission(client: Client, topic: str, operation: Operation) -> bool | None:
    """Asks for the topic's authorized operations, because a denied attempt would appear in the log and in `doctor`."""
    request = MetadataRequest(
        topics=[MetadataRequest.MetadataRequestTopic(name=topic)],
        allow_auto_topic_creation=False,
        include_topic_authorized_operations=True,
    )
    (found,) = client.retry(lambda: client.ask(request, MetadataResponse)).topics
    return _includes(found.topic_authorized_operations, operation)


def _is_reported(client: Client, wanted: CheckPermission) -> bool | None:
    match wanted.resource_type, wanted.name:
        case ResourceType.CLUSTER, _:
            return _is_allowed_on_cluster(client, wanted.operation)
        case ResourceType.TOPIC, str(topic):
            return has_topic_permission(client, topic, wanted.operation)
        case ResourceType.GROUP, str(group):
            request = DescribeGroupsRequest(groups=[group], include_authorized_operations=True)
            address = client.coordinator(group).address
            (found,) = client.ask_at(address, request, DescribeGroupsResponse, _FOR_ALL_GROUP_TYPES).groups
            return _includes(found.authorized_operations, wanted.operation)
    return None


def _is_allowed_on_cluster(client: Client, operation: Operation) -> bool | None:
    if operation is Operation.DELETE:  # It is not reported, and tools grant it only as a part of All.
        return has_cluster_permission(client, Operation.CLUSTER_ACTION)
    # A login without Describe is told nothing. That rules out only Alter, which includes Describe.
    if operation is Operation.ALTER or has_cluster_permission(client, Operation.DESCRIBE):
        return has_cluster_permission(client, operation)
    return None


def _includes(granted: int, operation: Operation) -> bool | None:
    return None if granted < 0 else bool(granted & 1 << operation)
