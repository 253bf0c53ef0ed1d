"""Reads the DescribeConfigs entries in which a Barnabas broker reports its state."""

from __future__ import annotations

import msgspec

from client.client import ANYONE, Client
from client.configs import BROKER
from client.errors import ClientError, RefusedError, UnsupportedApiError, check
from protocol.extensions.apply_status import APPLY_STATUS_KEY, ApplyStatus
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse


def ask_status[T](client: Client, broker: int, key: str, kind: type[T]) -> list[T]:
    """Reads a Barnabas status entry from a broker with DescribeConfigs, and decodes it as `kind`.

    `broker` may be ANYONE if the status does not depend on which broker answers.
    """
    response = client.ask(build_status_request(broker, key), DescribeConfigsResponse, broker)
    return read_status(response, broker, key, kind)


def build_status_request(broker: int, *keys: str) -> DescribeConfigsRequest:
    resource = DescribeConfigsRequest.DescribeConfigsResource(
        resource_type=BROKER, resource_name="" if broker == ANYONE else str(broker), configuration_keys=list(keys)
    )
    return DescribeConfigsRequest(resources=[resource])


def read_status[T](response: DescribeConfigsResponse, broker: int, key: str, kind: type[T]) -> list[T]:
    found = []
    for result in response.results:
        check(result.error_code, result.error_message, "describe-configs")
        try:
            found += [
                msgspec.json.decode(each.value or "", type=kind) for each in result.configs if each.name.startswith(key)
            ]
        except msgspec.DecodeError as error:
            raise ClientError(f"broker {broker} reports an invalid {key}: {error}") from None
    return found


def describe_apply_status(client: Client, broker: int) -> ApplyStatus | None:
    """Returns whether and how a broker has applied its cluster file, which declares resources such as topics.

    Returns None if the broker has no cluster file, or runs Apache Kafka.
    """
    try:
        return next(iter(client.retry(lambda: ask_status(client, broker, APPLY_STATUS_KEY, ApplyStatus))), None)
    except RefusedError, UnsupportedApiError:
        return None  # A broker that knows the key refuses nobody.
