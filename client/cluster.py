"""Brokers and the metadata quorum. Counterparts: `Admin.describeCluster`, `Admin.describeMetadataQuorum`."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from client.client import ANYONE, CONTROLLER, Client
from client.errors import RefusedError, UnreachableError, UnsupportedApiError, check
from protocol.acls import Operation
from protocol.errors import ErrorCode
from protocol.ids import METADATA_TOPIC_NAME
from protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse
from protocol.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse

if TYPE_CHECKING:
    from protocol.messages.unregister_broker import UnregisterBrokerResponse
    from protocol.messages.unregister_controller import UnregisterControllerResponse

BROKERS: Final = 1

Broker = DescribeClusterResponse.DescribeClusterBroker
Quorum = DescribeQuorumResponse.PartitionData
Replica = DescribeQuorumResponse.ReplicaState


def describe_brokers(client: Client, *, include_fenced: bool = False) -> list[Broker]:
    request = DescribeClusterRequest(endpoint_type=BROKERS, include_fenced_brokers=include_fenced)

    def attempt() -> list[Broker]:
        response = client.ask(request, DescribeClusterResponse)
        check(response.error_code, response.error_message, "describe")
        return response.brokers

    return client.retry(attempt)


def check_cluster_permission(client: Client, operation: Operation) -> None:
    """Checks that the user may perform an operation on the cluster resource. Raises RefusedError if not.

    Clusters before Kafka 2.8 do not report the user's permissions, so the check passes there.
    """
    if has_cluster_permission(client, operation) is False:
        raise RefusedError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, None, operation.name.lower())


def has_cluster_permission(client: Client, operation: Operation) -> bool | None:
    """Whether the user may perform an operation on the cluster resource. None if the cluster does not tell."""
    request = DescribeClusterRequest(include_cluster_authorized_operations=True)
    with suppress(UnsupportedApiError):
        granted = client.retry(lambda: client.ask(request, DescribeClusterResponse)).cluster_authorized_operations
        if granted >= 0:
            return bool(granted & 1 << operation)
    return None


def describe_quorum_request() -> DescribeQuorumRequest:
    partition = DescribeQuorumRequest.PartitionData(partition_index=0)
    topic = DescribeQuorumRequest.TopicData(topic_name=METADATA_TOPIC_NAME, partitions=[partition])
    return DescribeQuorumRequest(topics=[topic])


def describe_quorum(client: Client, *, of_controllers: bool) -> tuple[Quorum, dict[int, list[str]]]:
    """Returns the state of the controller quorum, and the voters' endpoints by node id.

    The endpoints are empty if the cluster does not report them.
    """
    request = describe_quorum_request()

    def attempt() -> tuple[Quorum, dict[int, list[str]]]:
        response = client.ask(request, DescribeQuorumResponse, CONTROLLER if of_controllers else ANYONE)
        check(response.error_code, response.error_message or None, "describe")
        quorum = response.topics[0].partitions[0]
        if quorum.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER:
            raise UnreachableError("The quorum currently has no leader")
        check(quorum.error_code, quorum.error_message or None)
        endpoints = {
            node.node_id: [f"{each.name}://{_host(each.host)}:{each.port}" for each in node.listeners]
            for node in response.nodes
        }
        return quorum, endpoints

    return client.retry(attempt)


def observers_of(quorum: Quorum) -> list[Replica]:
    """Returns the observers of the quorum, with one entry per node.

    After a node's disk is replaced, the leader lists both the node's old and new directory ids for some minutes. The
    entry with the most recent fetch is used.
    """
    newest = {
        each.replica_id: each
        for each in sorted((*quorum.observers, *quorum.current_voters), key=lambda each: each.last_fetch_timestamp)
    }
    return [each for each in quorum.observers if newest[each.replica_id] is each]


def unregister_broker(client: Client, broker: int) -> None:
    from protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse

    request = UnregisterBrokerRequest(broker_id=broker)
    _unregister(client, lambda: client.ask(request, UnregisterBrokerResponse, CONTROLLER))


def unregister_controller(client: Client, controller: int) -> None:
    """Removes a controller's registration from the cluster.

    As long as a controller is registered, features cannot be upgraded beyond the levels that it supports. That holds
    even if the controller is stopped.
    """
    from protocol.messages.unregister_controller import UnregisterControllerRequest, UnregisterControllerResponse

    request = UnregisterControllerRequest(controller_id=controller)
    _unregister(client, lambda: client.ask(request, UnregisterControllerResponse, CONTROLLER))


def _unregister(client: Client, ask: Callable[[], UnregisterBrokerResponse | UnregisterControllerResponse]) -> None:
    def attempt() -> None:
        response = ask()
        if response.error_code == ErrorCode.REQUEST_TIMED_OUT:
            raise RefusedError(ErrorCode.NOT_CONTROLLER)  # Retried, as in Kafka's client.
        check(response.error_code, response.error_message, "alter")

    client.retry(attempt)


def _host(host: str) -> str:
    return f"[{host}]" if ":" in host else host


def brokers(client: Client) -> list[Broker]:
    """Returns the brokers, including fenced ones if the cluster can list them."""
    try:
        return describe_brokers(client, include_fenced=True)
    except UnsupportedApiError:
        return describe_brokers(client)
