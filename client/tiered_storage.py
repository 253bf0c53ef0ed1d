"""The remote sizes and the copy lag of tiered partitions. Only Barnabas reports them."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

import msgspec

from client.client import Client
from client.configs import BROKER
from client.errors import ClientError, check
from protocol.ids import TopicPartition
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from protocol.tiering_status import PARTITIONS_KEY, TieredPartition


def tiered_partitions_of(client: Client, broker: int) -> list[TieredPartition]:
    """Returns the tiered partitions that a broker leads. Nothing is retried."""
    resource = DescribeConfigsRequest.DescribeConfigsResource(
        resource_type=BROKER, resource_name=str(broker), configuration_keys=[PARTITIONS_KEY]
    )
    found = []
    for result in client.ask(DescribeConfigsRequest(resources=[resource]), DescribeConfigsResponse, broker).results:
        check(result.error_code, result.error_message, "describe-configs")
        try:
            found += [
                msgspec.json.decode(each.value or "", type=TieredPartition)
                for each in result.configs
                if each.name.startswith(PARTITIONS_KEY)
            ]
        except msgspec.DecodeError as error:
            raise ClientError(f"broker {broker} reports an invalid state of tiered storage: {error}") from None
    return found


def tiered_partitions(client: Client, leaders: Iterable[int | None]) -> dict[TopicPartition, TieredPartition]:
    """Returns the tiered partitions of the leaders, and omits those of a leader that fails or refuses."""
    found: dict[TopicPartition, TieredPartition] = {}
    for broker in sorted({each for each in leaders if each is not None}):
        with suppress(ClientError):
            found |= {TopicPartition(each.topic, each.partition): each for each in tiered_partitions_of(client, broker)}
    return found
