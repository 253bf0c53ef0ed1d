"""The gateway's services, and the names of their settings.

The registry and the REST proxy accept Confluent's properties and variables, so existing files and containers work.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

CONSOLE: Final = "console"
CONSOLE_PORTS: Final = (8080, *range(8083, 8100), 0)
"""8081 and 8082 are skipped, because users expect a schema registry and a REST proxy there."""


class ServiceSpec(NamedTuple):
    name: str
    """The name of its command, also used in its keys in a node's file."""
    title: str
    port: int
    variables: str
    """Its environment variables begin with this."""
    java_variable: str
    """Confluent's scripts pass this variable to Java. It may name a JAAS file."""
    client: str
    """The properties of its own Kafka client begin with this."""

    @property
    def bootstrap_key(self) -> str:
        return f"{self.client}bootstrap.servers"

    def client_properties(self, properties: Mapping[str, str]) -> dict[str, str]:
        """Returns the properties of its Kafka client, without their prefix."""
        return {key.removeprefix(self.client): text for key, text in properties.items() if key.startswith(self.client)}

    def protocol(self, properties: Mapping[str, str]) -> str:
        """Returns the security protocol of its Kafka client."""
        return properties.get(f"{self.client}security.protocol", "").strip().upper() or "PLAINTEXT"


REGISTRY: Final = ServiceSpec(
    "registry", "schema registry", 8081, "SCHEMA_REGISTRY_", "SCHEMA_REGISTRY_OPTS", "kafkastore."
)
REST: Final = ServiceSpec("rest", "REST proxy", 8082, "KAFKA_REST_", "KAFKAREST_OPTS", "client.")
APIS: Final = {api.name: api for api in (REGISTRY, REST)}
NORMALIZE_KEYS: Final = "normalize.keys"
"""The REST proxy's own name of a node's gateway.rest.normalize.keys."""
DRY_RUN_HEADER: Final = "barnabas-dry-run"
"""A node's registry does not create its topic for a request with this header."""
HEALTH_PATH: Final = "/barnabas/health"
"""The registry's health check. It writes nothing, and does not keep a node's gateway running."""
GATEWAY_STARTED: Final = "started"
GATEWAY_STOPS: Final = "stops"
HEALTH_CHECK_PASSED: Final = "passed"
HEALTH_CHECK_FAILED: Final = "failed"
"""The events that the gateway's process sends to its node."""
