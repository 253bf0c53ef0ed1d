"""The gateway process, which runs a node's console, schema registry and REST proxy.

The node starts this process when the first HTTP client connects to one of these services.

`broker/web/gateway.py` passes the listening sockets and a description of the services to the process. Each service is
created when the first request for that service arrives.

The process exits after a while without requests. It also exits when its standard input closes, which happens whenever
the node stops or is killed. And it exits when a certificate is renewed, so that the next process uses the new one.
"""

from __future__ import annotations

import logging
import socket
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from select import select
from typing import Final

import msgspec

from client.address_overrides import override_for_process
from client.addresses import Address, parse_addresses
from client.advice import advising_for
from client.settings import REGISTRY_URL
from common import audit
from common.channel import CHANNEL, receive_from_node, send_to_node
from config.services import (
    APIS,
    CONSOLE,
    GATEWAY_STARTED,
    GATEWAY_STOPS,
    HEALTH_CHECK_FAILED,
    HEALTH_CHECK_PASSED,
    REGISTRY,
    REST,
)
from credentials.outgoing import OVER_SASL, read_file
from gateway.apis import RenewalMonitor, api_of, listening_with, settings_without_login
from gateway.http.server import Listener, serve
from gateway.http.service import LazyService, Service

QUIET_S: Final = 300.0
"""How long the gateway process may be idle before it exits.

A console page that is open and visible keeps the process alive, because the page sends a request every few seconds.
"""
CHECK_INTERVAL_S: Final = 5.0


class LaunchSpec(msgspec.Struct):
    """The node's description of one service that the gateway process should run."""

    name: str
    descriptors: list[int]
    url: str
    """The service's URL as seen from this machine."""
    host: str
    """The host name under which other machines reach the service."""
    client: dict[str, str]
    """The Kafka client properties for connecting to the node, without credentials."""
    properties: dict[str, str]
    is_read_only: bool
    base_path: str
    key: str
    advertised: list[tuple[str, int]] = []
    """The advertised address of the node's Kafka listener that the gateway uses.

    The gateway reaches that listener at the first address in `client["bootstrap.servers"]` instead.
    """
    client_addresses: list[tuple[str, int]] = []
    """The advertised addresses that the console may suggest to its users, the preferred one first.

    Only listeners with the same security protocol as `client` are included.
    """
    is_generated: bool = False
    """Whether `barnabas init` or `barnabas join` has set up the node."""

    @property
    def scheme(self) -> str:
        return self.url.partition(":")[0]


class _LogForwarder(logging.Handler):
    """Sends the gateway process's log messages to the node that started the process.

    The node adds the messages to its own log output. A message may report that the schema registry has denied a
    request. The denial's details are then sent along, so that the node can track denied requests. Likewise, an audit
    line comes with its fields, for the node's history of changes.
    """

    def emit(self, record: logging.LogRecord) -> None:
        try:
            details = getattr(record, "denial", None), getattr(record, "change", None)
            send_to_node((record.name, record.levelno, self.format(record), *details))
        except OSError:
            if record.levelno != logging.WARNING:  # Warnings now only say that the node has gone.
                sys.stderr.write(f"{record.name} {self.format(record)}\n")


def main() -> int:
    try:
        specs = msgspec.convert(receive_from_node()[0], list[LaunchSpec])
    except EOFError:
        return 0  # The node stopped while this process was starting.
    logging.getLogger().addHandler(_LogForwarder())
    audit.logger.setLevel(logging.INFO)
    logging.getLogger("gateway.registry.cluster.authorizer").setLevel(logging.INFO)
    registry = next((spec for spec in specs if spec.name == REGISTRY.name), None)
    key_stores = [RenewalMonitor(spec.properties) for spec in specs if spec.scheme == "https"]
    listeners, services = [], []
    for spec in specs:
        for advertised in spec.advertised:
            override_for_process(Address(*advertised), parse_addresses(spec.client["bootstrap.servers"])[0])
        bound, *more = [socket.socket(fileno=each) for each in spec.descriptors]
        if spec.name == CONSOLE:
            service = LazyService(partial(_console, spec, registry))
            listener = Listener(bound, service)
        else:
            on_health_check = _report_health if spec is registry else None
            service = LazyService(partial(_api, spec, registry, bound.getsockname()[:2]), on_health_check)
            listener = listening_with(bound, service, spec.scheme, spec.properties)
        listeners.append(listener._replace(more_sockets=more))
        services.append(service)

    def until() -> None:
        _report(GATEWAY_STARTED)
        wait_for_end(services, key_stores=key_stores)
        _report(GATEWAY_STOPS)

    with advising_for(specs[0].client["bootstrap.servers"], None):
        serve(listeners, [service.close for service in services], until=until)


def _report_health(is_healthy: bool) -> None:
    _report(HEALTH_CHECK_PASSED if is_healthy else HEALTH_CHECK_FAILED)


def _report(event: str) -> None:
    with suppress(OSError):  # The node has gone.
        send_to_node(event)


def _console(spec: LaunchSpec, registry: LaunchSpec | None) -> Service:
    from client.schemas.access import access_of
    from gateway.console.serving import console_of

    app = console_of(
        parse_addresses(spec.client["bootstrap.servers"]),
        settings_without_login(spec.client),
        is_read_only=spec.is_read_only,
        base_path=spec.base_path,
        key=spec.key,
        names=[spec.host],
        has_logins=spec.client["security.protocol"] in OVER_SASL,
        registry_url=registry.url if registry else "",
        registry_access=access_of(_registry_client_properties(registry)),
        advertised=[Address(*each) for each in spec.client_addresses],
        has_saved_connection=spec.is_generated,
    )
    return Service(app)


def _api(spec: LaunchSpec, registry: LaunchSpec | None, bound: tuple[str, int]) -> Service:
    """Creates the schema registry or the REST proxy for a node.

    Settings in the service's properties file override the values that the node supplies.
    """
    api = APIS[spec.name]
    known = {f"{api.client}{key}": text for key, text in spec.client.items()}
    # A proxy without a name gives consumers the address that they used, which works outside a container too.
    if api is not REST:
        known["host.name"] = spec.host
    elif REGISTRY_URL not in spec.properties:
        known |= _registry_client_properties(registry)
    return api_of(api, known | spec.properties, spec.scheme, bound, is_on_node=True)


def _registry_client_properties(registry: LaunchSpec | None) -> dict[str, str]:
    """Returns the client properties for connecting to the Schema Registry that runs in this process.

    With HTTPS, the client trusts only the registry's own certificate.
    """
    if registry is None:
        return {}
    client_properties = {REGISTRY_URL: registry.url}
    if registry.scheme == "https":
        from credentials.stores import key_entry

        key = key_entry(registry.properties, read_file)
        assert key is not None  # The listener has it.
        client_properties["schema.registry.ssl.truststore.type"] = "PEM"
        client_properties["schema.registry.ssl.truststore.certificates"] = key.certificates[0]
        client_properties["schema.registry.ssl.endpoint.identification.algorithm"] = ""
    return client_properties


def wait_for_end(
    services: Sequence[LazyService],
    quiet_s: float = QUIET_S,
    clock: Callable[[], float] = time.monotonic,
    key_stores: Sequence[RenewalMonitor] = (),
) -> None:
    """Blocks until the gateway process should exit.

    The process should exit in any of these cases:

    - The node has stopped.
    - A key store file has been replaced.
    - All services have been idle for `quiet_s`.
    - The process was needed only for a health check: the check has succeeded, and no other request has arrived.
    """
    needed_s, request_count = clock(), 0
    while clock() - needed_s < quiet_s:
        if select([CHANNEL], [], [], min(CHECK_INTERVAL_S, quiet_s))[0]:
            return  # The node sends nothing more, so this is end of file.
        if any(each.is_renewed() for each in key_stores):
            return
        before, request_count = request_count, sum(service.request_count for service in services)
        if request_count != before or any(service.is_busy() for service in services):
            needed_s = clock()
        elif not request_count and any(service.is_healthy for service in services):
            return
