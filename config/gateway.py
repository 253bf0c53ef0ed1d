"""Decides which HTTP services a node offers: the console, the schema registry and the REST proxy.

The module also chooses their ports, and the listener through which they reach the cluster.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from config.checks import BUILT_IN
from config.definition import ConfigError
from config.listeners import Endpoint
from config.node_config import CONSOLE_PORT, REGISTRY_PORT, REST_PORT, NodeConfig
from config.property_file import read_properties
from config.services import ALLOWED_HOSTS, APIS, CONSOLE, CONSOLE_PORTS, REGISTRY, REST
from config.single_node import is_single_node

REST_HTTPS_KEY = "gateway.rest.https.enable"
_TRUST_KEY_PREFIXES = ("ssl.truststore.", "ssl.endpoint.identification.algorithm")


class ServiceBinding(NamedTuple):
    name: str
    key: str
    """The configuration key that sets the service's port."""
    host: str
    ports: Sequence[int]
    """The ports to try, in order. The service gets the first free one."""
    properties: Mapping[str, str]
    """The properties from the service's own properties file."""

    @property
    def scheme(self) -> str:
        return "https" if _has_key_store(self.properties) else "http"


def service_bindings(config: NodeConfig) -> Iterator[ServiceBinding]:
    """Yields the HTTP services that a node runs, each with its address and properties.

    A service runs if its port is configured. Without a configured port, the service runs only in the simplest setup: a
    single node whose listeners the user has not configured.

    Raises ConfigError if a service's properties file cannot be read.
    """
    listeners = config.sources.get("listeners")
    is_plain = listeners in (BUILT_IN, "--port") and is_single_node(config)
    # Commands and clients assume that the registry on the default port belongs to the node on the default port.
    usual = {api.name: (api.port, 0) if listeners == BUILT_IN else (0,) for api in APIS.values()}
    for name, key, port, host, file in (
        (CONSOLE, CONSOLE_PORT, config.console_port, config.console_host, None),
        (
            REGISTRY.name,
            REGISTRY_PORT,
            config.gateway_registry_port,
            config.gateway_host,
            config.gateway_registry_config,
        ),
        (REST.name, REST_PORT, config.gateway_rest_port, config.gateway_host, config.gateway_rest_config),
    ):
        if port >= 0 or (is_plain and key not in config.original):
            properties = _properties(f"gateway.{name}.config", file) if file else {}
            if name == REST.name and config.gateway_rest_https_enable and not _has_key_store(properties):
                properties = _read_registry_tls(config) | properties
            if name != CONSOLE and config.gateway_allowed_hosts:
                properties = {ALLOWED_HOSTS: ",".join(config.gateway_allowed_hosts)} | properties
            yield ServiceBinding(name, key, host, [port] if port >= 0 else usual.get(name, CONSOLE_PORTS), properties)


def is_customized(config: NodeConfig, binding: ServiceBinding) -> bool:
    """Whether an HTTP service is set up differently from the node's Kafka listeners.

    That is the case if the service has its own host, key store or `ssl.client.auth` setting. A client that can connect
    to the Kafka listeners may then still be unable to use the service.
    """
    properties = binding.properties
    return (
        properties.get("ssl.keystore.location") != config.original.get("ssl.keystore.location")
        or any(key.startswith("ssl.client.auth") for key in properties)
        or binding.host not in {each.host or "0.0.0.0" for each in config.listeners}
    )


def _has_key_store(properties: Mapping[str, str]) -> bool:
    return any(key.startswith("ssl.keystore.") for key in properties)


def _read_registry_tls(config: NodeConfig) -> dict[str, str]:
    file = config.gateway_registry_config
    properties = _properties("gateway.registry.config", file) if file else {}
    if not _has_key_store(properties):
        raise ConfigError(
            f"{REST_HTTPS_KEY}=true needs ssl.keystore.location in the file of gateway.rest.config or of "
            "gateway.registry.config. With false, the REST proxy serves plain HTTP"
        )
    return {key: text for key, text in properties.items() if key.startswith("ssl.")}


def _properties(key: str, file: str) -> dict[str, str]:
    try:
        return {each.key: each.value for each in read_properties(Path(file))}
    except ConfigError as error:
        raise ConfigError(f"{key}: {error}") from None


def protocols_of(binding: ServiceBinding) -> Sequence[str]:
    """Returns the security protocols with which an HTTP service can connect to the cluster, the preferred one first."""
    api = APIS.get(binding.name)
    if api is not None and (api is REGISTRY or f"{api.client}security.protocol" in binding.properties):
        return [api.protocol(binding.properties)]
    # These services need no credentials of their own. SASL comes first, so that their users must authenticate like
    # other clients: an open listener may be meant only for other nodes.
    return ["SASL_SSL", "SASL_PLAINTEXT", "PLAINTEXT"]


def listener_for(config: NodeConfig, endpoints: Iterable[Endpoint], protocols: Sequence[str]) -> Endpoint | None:
    """Chooses the broker listener through which an HTTP service, such as the console, connects to the cluster.

    `protocols` lists the usable security protocols, the preferred one first. Returns None if no listener uses any of
    these protocols. The host in the returned endpoint is set to an address that works from the node's own machine.
    """
    fitting = [
        each
        for each in endpoints
        if each.security_protocol in protocols and not config.is_controller_listener(each.listener_name)
    ]
    # Other listeners may advertise addresses that work only outside a container.
    best = min(
        fitting,
        key=lambda each: (
            protocols.index(each.security_protocol),
            each.listener_name != config.inter_broker_listener_name,
        ),
        default=None,
    )
    if best is not None and best.security_protocol.endswith("SSL"):
        return best._replace(host=advertised_host(config, best) or best.host or "localhost")  # as in its certificate
    return best and best._replace(host=best.host or "127.0.0.1")


def advertised_host(config: NodeConfig, listener: Endpoint) -> str | None:
    return next(
        (each.host for each in config.advertised_listeners if each.listener_name == listener.listener_name), None
    )


def list_client_addresses(config: NodeConfig, protocol: str) -> list[tuple[str, int]]:
    """Returns the node's advertised addresses that use the security protocol `protocol`.

    The address of the inter-broker listener comes last, because it is often internal.
    """
    listeners = [
        each for each in config.advertised_listeners if each.host and each.port and each.security_protocol == protocol
    ]
    listeners.sort(key=lambda each: each.listener_name == config.inter_broker_listener_name)
    return [(each.host or "", each.port) for each in listeners]


def client_properties(config: NodeConfig, listener: Endpoint) -> dict[str, str]:
    """Returns client properties for the listener. They never include the node's own credentials."""
    properties = config.listener_properties(listener.listener_name)
    trust = {key: text for key, text in properties.items() if key.startswith(_TRUST_KEY_PREFIXES)}
    return {
        **(trust if listener.security_protocol.endswith("SSL") else {}),
        "bootstrap.servers": listener.address,
        "security.protocol": listener.security_protocol,
    }
