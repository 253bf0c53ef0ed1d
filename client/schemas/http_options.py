"""The retries, timeouts and proxy of requests to a registry, configured with the same keys as in Confluent's clients.

Counterparts: SchemaRegistryClientConfig, RetryExecutor.
"""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import Final, NamedTuple

from client.errors import ClientError
from common.backoff import exponential_delay
from common.quantities import INT_MAX

_TIMES: Final = {
    "retries.wait.ms": "backoff_s",
    "retries.max.wait.ms": "backoff_max_s",
    "http.connect.timeout.ms": "connect_timeout_s",
    "http.read.timeout.ms": "read_timeout_s",
}
KEYS: Final = ("max.retries", *_TIMES, "proxy.host", "proxy.port")
_PORT_MAX: Final = 65535


class HttpOptions(NamedTuple):
    retries: int = 3
    backoff_s: float = 1.0
    backoff_max_s: float = 20.0
    connect_timeout_s: float = 0.0
    """The timeout for connecting.

    If this field or `read_timeout_s` is 0, the general timeout of the `Transport` is used instead.
    """
    read_timeout_s: float = 0.0
    proxy: tuple[str, int] | None = None

    def backoff_before(self, retry: int) -> float:
        """Returns a random backoff in seconds before retry number `retry`, counted from 0.

        The backoff's upper limit doubles with each retry.
        """
        return random.uniform(0, exponential_delay(self.backoff_s, self.backoff_max_s, retry))


def http_options(properties: Mapping[str, str]) -> HttpOptions:
    """Reads the retry, timeout and proxy options from a registry client's properties.

    Raises ClientError for an invalid value.
    """
    fields: dict[str, object] = {
        field: _number(properties, key) / 1000 for key, field in _TIMES.items() if key in properties
    }
    if "max.retries" in properties:
        fields["retries"] = _number(properties, "max.retries")
    if "proxy.host" in properties:
        fields["proxy"] = (properties["proxy.host"], _number(properties, "proxy.port", _PORT_MAX))
    return HttpOptions(**fields)  # type: ignore[arg-type]


def _number(properties: Mapping[str, str], key: str, most: int = INT_MAX) -> int:
    text = properties.get(key, "")
    if not (text.isascii() and text.isdigit() and len(text) <= 10 and int(text) <= most):
        raise ClientError(f"{key} = {text}: must be a whole number from 0 to {most}, for the Schema Registry")
    return int(text)
