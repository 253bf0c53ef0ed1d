"""Kafka's properties of an admin client, as far as they mean something here.

What asks for security that is not served is refused: a client that was told to encrypt and does not is worse than one
that says so.
Counterpart: `AdminClientConfig`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from client.credentials.errors import CredentialsError
from client.credentials.outgoing import OPEN, PLAINTEXT, Outgoing
from client.errors import ClientError

REGISTRY_URL: Final = "schema.registry.url"
"""The same properties may name a Schema Registry, under this key."""


class Settings(NamedTuple):
    client_id: str = "barnabas"
    request_timeout_s: float = 30.0
    """How long one answer may take."""
    api_timeout_s: float = 60.0
    """How long a call may take, with all that has to be asked again."""
    contact_timeout_s: float = 60.0
    """How long a call may take in which nobody has answered yet: the address may be wrong."""
    setup_timeout_s: float = 10.0
    """How long one attempt to connect may take."""
    keeps_trying: bool = False
    """Whether the caller tries again by itself, so that a first attempt to connect may be a short one."""
    backoff_s: float = 0.1
    backoff_max_s: float = 1.0
    security: Outgoing = OPEN
    """Whom to trust, and how to show who we are."""


_TIMES: Final = {
    "request.timeout.ms": "request_timeout_s",
    "default.api.timeout.ms": "api_timeout_s",
    "socket.connection.setup.timeout.ms": "setup_timeout_s",
    "retry.backoff.ms": "backoff_s",
    "retry.backoff.max.ms": "backoff_max_s",
}
_SECURED: Final = (
    *("sasl.jaas.config", "sasl.mechanism", "ssl.keystore.key", "ssl.keystore.location"),
    *("ssl.truststore.certificates", "ssl.truststore.location"),
)
"""Who sets one of these wants a login or TLS. Others may stand anywhere, with their defaults, say."""


def settings_of(properties: Mapping[str, str], defaults: Settings = Settings()) -> Settings:  # noqa: B008
    """Returns the settings that properties describe.

    Keys that are not about how to ask are not looked at. Raises ClientError."""
    changes: dict[str, float | str | Outgoing] = {"security": security_of(properties)}
    for key, field in _TIMES.items():
        if key in properties:
            changes[field] = _milliseconds(key, properties[key]) / 1000
    if "api_timeout_s" in changes:
        changes["contact_timeout_s"] = changes["api_timeout_s"]
    if "client.id" in properties:
        changes["client_id"] = properties["client.id"]
    return defaults._replace(**changes)  # type: ignore[arg-type]


def security_of(properties: Mapping[str, str]) -> Outgoing:
    """Returns what properties say of security. Raises ClientError."""
    protocol = properties.get("security.protocol", "").strip().upper()
    wanted = [key for key in properties if key in _SECURED and properties[key].strip() not in ("", "GSSAPI")]
    if wanted and not protocol:
        # Kafka would pass them over, as its security.protocol is PLAINTEXT then; nobody writes them to have that.
        raise ClientError(
            f"{wanted[0]} is set, and security.protocol is not: set it to SSL, "
            "or to PLAINTEXT to leave the others aside, as Apache Kafka does"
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
