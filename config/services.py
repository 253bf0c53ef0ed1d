"""The HTTP services that run in a node's gateway process, and the names of their settings.

The schema registry and the REST proxy accept Confluent's properties and environment variables, so existing
configuration files and container setups work.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

CONSOLE: Final = "console"
CONSOLE_PORTS: Final = (8080, *range(8083, 8100), 0)
"""The ports that the console tries, in order. 8081 and 8082 are skipped, because users expect a schema registry and
a REST proxy there.
"""


class ServiceSpec(NamedTuple):
    name: str
    """The name of the command that runs the service.

    The name is also part of the service's config keys in a node's server.properties, such as `gateway.registry.port`.
    """
    title: str
    port: int
    variables: str
    """The prefix of the service's environment variables."""
    java_variable: str
    """The environment variable from which Confluent's scripts read this service's Java options. The options may name a
    JAAS file.
    """
    client: str
    """The prefix of the properties for the service's Kafka client."""

    @property
    def bootstrap_key(self) -> str:
        return f"{self.client}bootstrap.servers"

    def client_properties(self, properties: Mapping[str, str]) -> dict[str, str]:
        """Returns the properties for the service's Kafka client, without the key prefix `self.client`."""
        return {key.removeprefix(self.client): text for key, text in properties.items() if key.startswith(self.client)}

    def protocol(self, properties: Mapping[str, str]) -> str:
        """Returns the security protocol of the service's Kafka client."""
        return properties.get(f"{self.client}security.protocol", "").strip().upper() or "PLAINTEXT"


REGISTRY: Final = ServiceSpec(
    "registry", "schema registry", 8081, "SCHEMA_REGISTRY_", "SCHEMA_REGISTRY_OPTS", "kafkastore."
)
REST: Final = ServiceSpec("rest", "REST proxy", 8082, "KAFKA_REST_", "KAFKAREST_OPTS", "client.")
APIS: Final = {api.name: api for api in (REGISTRY, REST)}
NORMALIZE_KEYS: Final = "normalize.keys"
"""The REST proxy's property that corresponds to a node's `gateway.rest.normalize.keys`."""
ALLOWED_HOSTS: Final = "allowed.hosts"
"""The property of the registry and the proxy that corresponds to a node's `gateway.allowed.hosts`."""
REGISTRY_CLIENT_ID: Final = "barnabas-registry"
DRY_RUN_HEADER: Final = "barnabas-dry-run"
"""An HTTP request header that tells a node's schema registry not to create its Kafka topic for this request."""
HEALTH_PATH: Final = "/barnabas/health"
"""The URL path of the schema registry's health check.

A health check writes nothing, and does not keep an otherwise idle gateway process running.
"""
GATEWAY_STARTED: Final = "started"
GATEWAY_STOPS: Final = "stops"
HEALTH_CHECK_PASSED: Final = "passed"
HEALTH_CHECK_FAILED: Final = "failed"
"""The event that the gateway's process sends to its node when a health check fails."""
