"""Leader elections. Counterpart: `Admin.electLeaders`."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from client.client import CONTROLLER, Client
from client.errors import RefusedError, check
from client.name_matching import match_names
from client.topics import Partition, all_topics
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, by_topic
from protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse

PREFERRED: Final = 0
UNCLEAN: Final = 1


def elect_leaders(
    client: Client, partitions: Collection[TopicPartition], election_type: int = PREFERRED
) -> tuple[list[TopicPartition], dict[TopicPartition, RefusedError]]:
    """Elects new leaders for the partitions.

    By default, it elects each partition's preferred replica. If `election_type` is UNCLEAN, it elects any live replica
    of a leaderless partition. Returns the partitions whose leader changed, and the errors of the elections that failed.
    """
    wanted = [
        ElectLeadersRequest.TopicPartitions(topic=topic, partitions=numbers)
        for topic, numbers in by_topic(partitions).items()
    ]
    request = ElectLeadersRequest(
        election_type=election_type, topic_partitions=wanted, timeout_ms=client.request_timeout_ms
    )

    def attempt() -> ElectLeadersResponse:
        response = client.ask(request, ElectLeadersResponse, CONTROLLER)
        check(response.error_code, operation="alter")
        return response

    elected: list[TopicPartition] = []
    refused: dict[TopicPartition, RefusedError] = {}
    for topic_result in client.retry(attempt).replica_election_results:
        for each in topic_result.partition_result:
            partition = TopicPartition(topic_result.topic, each.partition_id)
            if not each.error_code:
                elected.append(partition)
            elif each.error_code != ErrorCode.ELECTION_NOT_NEEDED:
                refused[partition] = RefusedError(each.error_code, each.error_message, "alter")
    return elected, refused


def find_led_by_others(client: Client, names: Sequence[str]) -> dict[TopicPartition, Partition]:
    """Returns the partitions that are not led by their preferred replica. `names` selects the topics to check."""
    topics = {topic.name: topic for topic in all_topics(client)}
    return {
        TopicPartition(name, each.number): each
        for name in match_names(names, topics, "topic")
        for each in topics[name].partitions
        if each.leader != each.replicas[0]
    }
