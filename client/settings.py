"""The settings of Barnabas's client, read from a subset of the properties of Kafka's admin client.

Unsupported security settings are rejected, because an error is better than a connection that is unencrypted without the
user's knowledge. Counterpart: `AdminClientConfig`.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final, NamedTuple

from client.errors import ClientError
from credentials.errors import CredentialsError
from credentials.outgoing import OPEN, PLAINTEXT, Outgoing

REGISTRY_URL: Final = "schema.registry.url"
"""The key under which a client's properties may name a Schema Registry."""


class Settings(NamedTuple):
    client_id: str = "barnabas"
    request_timeout_s: float = 30.0
    """The timeout of one request."""
    api_timeout_s: float = 60.0
    """The timeout of a call, including retries."""
    contact_timeout_s: float = 60.0
    """The timeout for calls until some node has responded for the first time. It limits the wait if the bootstrap
    address is wrong, for example."""
    setup_timeout_s: float = 10.0
    """The longest timeout of one connection attempt."""
    first_setup_timeout_s: float = math.inf
    """The initial timeout for each step of connecting to an address, such as the TLS handshake.

    As in Java, the timeout doubles after each failed attempt. It never exceeds `setup_timeout_s`.
    """
    keeps_trying: bool = False
    """Whether the caller retries failed calls in its own loop.

    If so, the client's first attempt to connect to an address has a short timeout, because more attempts will follow.
    """
    backoff_s: float = 0.1
    backoff_max_s: float = 1.0
    security: Outgoing = OPEN
    """The TLS settings, such as the trust store, and the credentials."""
    has_fixed_deadlines: bool = False
    """Whether a request times out at its deadline even while its data is still being transferred.

    By default, progress extends the deadline. This field is True if the user has set a time limit for the whole call,
    because that limit must not be exceeded.
    """
    claimed_name: str = ""
    """The person on whose behalf the client acts, for the audit log. Only Barnabas nodes get it, in a tagged field of
    an ApiVersions request after the login. Unlike a part of the client id, it does not change which quotas apply.
    """


_TIMES: Final = {
    "request.timeout.ms": "request_timeout_s",
    "default.api.timeout.ms": "api_timeout_s",
    "socket.connection.setup.timeout.ms": "first_setup_timeout_s",
    "retry.backoff.ms": "backoff_s",
    "retry.backoff.max.ms": "backoff_max_s",
}
KEYS: Final = (*_TIMES, "client.id")
"""The client property keys that apply with every security protocol."""
_SECURED: Final = (
    *("sasl.jaas.config", "sasl.mechanism", "ssl.keystore.key", "ssl.keystore.location"),
    *("ssl.truststore.certificates", "ssl.truststore.location"),
)
"""The property keys whose presence shows that the user wants SASL or TLS.

Other security keys do not count, because a properties file may just list them with their default values.
"""


def settings_of(properties: Mapping[str, str], defaults: Settings = Settings()) -> Settings:  # noqa: B008
    """Returns the settings that the properties describe, ignoring unrelated keys. Raises ClientError."""
    return with_timeouts(properties, defaults._replace(security=security_of(properties)))


def with_timeouts(properties: Mapping[str, str], defaults: Settings) -> Settings:
    """Returns a copy of `defaults` with the timeouts and the client id that `properties` set. Raises ClientError."""
    changes: dict[str, float | str] = {}
    for key, field in _TIMES.items():
        if key in properties:
            changes[field] = _milliseconds(key, properties[key]) / 1000
    if "api_timeout_s" in changes:
        changes["contact_timeout_s"] = changes["api_timeout_s"]
        changes["has_fixed_deadlines"] = True
    if "first_setup_timeout_s" in changes:
        changes["setup_timeout_s"] = max(float(changes["first_setup_timeout_s"]), defaults.setup_timeout_s)
    if "client.id" in properties:
        changes["client_id"] = properties["client.id"]
    return defaults._replace(**changes)  # type: ignore[arg-type]


def security_of(properties: Mapping[str, str]) -> Outgoing:
    """Returns the security settings of the properties. Raises ClientError."""
    protocol = properties.get("security.protocol", "").strip().upper()
    wanted = [key for key in properties if key in _SECURED and properties[key].strip() not in ("", "GSSAPI")]
    if wanted and not protocol:
        # Kafka would ignore them and use PLAINTEXT, which is never the user's intent.
        raise ClientError(
            f"{wanted[0]} is set, and security.protocol is not: set it to SSL, "
            "or to PLAINTEXT to ignore the others, as Apache Kafka does"
        )
    if protocol in ("", PLAINTEXT):
        return OPEN
    if protocol not in ("SSL", "SASL_PLAINTEXT", "SASL_SSL"):
        raise ClientError(f"security.protocol={protocol} must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
    try:
        return Outgoing(protocol, properties)
    except CredentialsError as error:
        raise ClientError(f"security.protocol={protocol}: {error}") from None


def _milliseconds(key: str, text: str) -> int:
    try:
        value = int(text)
    except ValueError:
        value = -1
    if value < 0:
        raise ClientError(f"Invalid value {text} for configuration {key}: it must be a number of milliseconds")
    return value
