"""Reads the entries of DescribeConfigs in which a broker of Barnabas reports its state."""

from __future__ import annotations

from typing import TypeVar

import msgspec

from client.client import Client
from client.configs import BROKER
from client.errors import ClientError, check
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse

T = TypeVar("T")


def ask_status(client: Client, broker: int, key: str, kind: type[T]) -> list[T]:
    resource = DescribeConfigsRequest.DescribeConfigsResource(
        resource_type=BROKER, resource_name=str(broker), configuration_keys=[key]
    )
    found = []
    for result in client.ask(DescribeConfigsRequest(resources=[resource]), DescribeConfigsResponse, broker).results:
        check(result.error_code, result.error_message, "describe-configs")
        try:
            found += [
                msgspec.json.decode(each.value or "", type=kind) for each in result.configs if each.name.startswith(key)
            ]
        except msgspec.DecodeError as error:
            raise ClientError(f"broker {broker} reports an invalid {key}: {error}") from None
    return found
