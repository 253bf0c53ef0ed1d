"""Finds the ineffective settings of a schema registry or REST proxy, so that a warning can list them. Does no I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Final

from client.schemas import access
from client.settings import KEYS as CLIENT_KEYS
from client.settings import REGISTRY_URL
from config.services import ALLOWED_HOSTS, REGISTRY, ServiceSpec
from credentials.keys import SASL_KEYS, STORE_KEYS, SYSTEM_STORE_KEYS
from credentials.outgoing import OVER_SASL, OVER_TLS

OF_COMMAND: Final = (
    *("listeners", "port", "bootstrap.servers", "kafkastore.connection.url", "zookeeper.connect"),
    *("inter.instance.protocol", "schema.registry.inter.instance.protocol"),
)
"""The settings that apply only to the standalone commands `barnabas registry` and `barnabas rest`.

They are ignored if the schema registry or REST proxy runs as part of a node.
"""
_OF_HTTP: Final = (
    *("host.name", "advertised.listeners", "authentication.method", ALLOWED_HOSTS),
    *(f"access.control.allow.{each}" for each in ("origin", "methods", "headers")),
)
_OF_HTTPS: Final = (*STORE_KEYS, "ssl.client.auth", "ssl.client.authentication")
_OF_TRUST: Final = tuple(key for key in STORE_KEYS if key.startswith("ssl.truststore."))
"""The trust store settings.

They apply to Kafka connections, and also to HTTPS requests that go to a schema registry or an OAuth token issuer.
"""
_INHERITS: Final = re.compile(r"SASL_\w*INHERIT", re.IGNORECASE)


def unused_settings(
    api: ServiceSpec,
    properties: Mapping[str, str],
    own: Collection[str],
    *,
    has_https: bool,
    is_on_node: bool,
    has_logins: bool,
) -> list[str]:
    """Returns the keys in `properties` that have no effect.

    `own` has the keys that the service itself reads. A key in `own` that ends with a dot stands for all keys with that
    prefix.
    """
    used = {*own, *_OF_HTTP, *(_OF_HTTPS if has_https else ()), *(() if is_on_node else OF_COMMAND)}
    used |= {api.client + key for key in _client_keys(api, properties, has_logins)}
    if api is not REGISTRY:
        used -= {key for key in OF_COMMAND if "inter.instance" in key}
        if not properties.get(REGISTRY_URL, "").strip():
            used -= set(access.KEYS) - {REGISTRY_URL}
        else:
            inherits = any(_INHERITS.fullmatch(text.strip()) for text in properties.values())
            used |= {*_OF_TRUST, *SYSTEM_STORE_KEYS, *(SASL_KEYS if inherits else ())}
    prefixes = tuple(key for key in used if key.endswith("."))
    return sorted(key for key in properties if key not in used and not key.startswith(prefixes))


def _client_keys(api: ServiceSpec, properties: Mapping[str, str], has_logins: bool) -> Iterator[str]:
    yield from ("bootstrap.servers", "security.protocol", *SYSTEM_STORE_KEYS)
    # A registry has its own timeouts, which its election depends on.
    yield from ("socket.connection.setup.timeout.ms", "retry.backoff.max.ms") if api is REGISTRY else CLIENT_KEYS
    if api.protocol(properties) in OVER_TLS:
        yield from STORE_KEYS
    # A proxy whose users log in never uses credentials of its own.
    if api.protocol(properties) in OVER_SASL and (api is REGISTRY or not has_logins):
        yield from SASL_KEYS
        if properties.get(f"{api.client}sasl.mechanism", "").strip() == "OAUTHBEARER":
            yield from _OF_TRUST
