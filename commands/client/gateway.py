"""`barnabas registry` and `barnabas rest`: serve the Schema Registry or the REST proxy of `gateway/`."""

from __future__ import annotations

import argparse
import logging
import os
import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from client.addresses import PORT_MAX, Address
from client.errors import ClientError
from commands.arguments import add_cluster, bootstrap_of, target_of
from commands.connecting.connection import client_properties, key_values, read_properties
from commands.connecting.target import BOOTSTRAP
from config.java_options import VARIABLE, client_java_options
from config.services import REGISTRY, REST, ServiceSpec
from config.variables import properties_in


def add_registry(parser: argparse.ArgumentParser) -> None:
    _add_api(parser, REGISTRY)


def add_rest(parser: argparse.ArgumentParser) -> None:
    _add_api(parser, REST)


def _add_api(parser: argparse.ArgumentParser, api: ServiceSpec) -> None:
    parser.description = (
        f"Serves a {api.title} for any Kafka cluster, until SIGTERM or Ctrl-C. Its settings have the names of "
        f"Confluent's. They come from options, from {api.variables}* environment variables, and from FILE; the first "
        "of these wins."
    )
    parser.add_argument("file", nargs="?", metavar="FILE", help=f"the properties of the {api.title}")
    # A service would lend the credentials of a profile to everyone who can reach its port.
    add_cluster(parser, has_profiles=False)
    parser.add_argument("--port", type=int, metavar="N", help=f"the port; default: from `listeners`, or {api.port}")
    parser.add_argument("--host", help="the address to listen on; default: from `listeners`, or 127.0.0.1")
    parser.add_argument("--override", action="append", default=[], metavar="KEY=VALUE", help="set a key (repeatable)")
    parser.set_defaults(run=run, parser=parser, api=api)


CONTAINER: Final = "BARNABAS_CONTAINER"
"""The variable that the image sets for every command."""
SERVICE_CONTAINER: Final = "BARNABAS_SERVICE_CONTAINER"
"""The variable that the image sets when it takes the place of Confluent's image for the registry or the proxy."""
ZOOKEEPER_S: Final = 120.0
"""How long to wait for a broker to register in ZooKeeper. The brokers may be starting at the same time as this
service.
"""
_LISTENER: Final = re.compile(r"(https?)://\[?([^/\[\]]*?)\]?:([0-9]{1,5})/?", re.IGNORECASE)


class ListenAddress(NamedTuple):
    scheme: str
    host: str
    port: int


def run(options: argparse.Namespace) -> int:
    from credentials.outgoing import OVER_SASL
    from gateway.apis import api_of, listening_with, with_container_authentication
    from gateway.http.server import listen, serve

    api: ServiceSpec = options.api
    logging.basicConfig(format="[%(asctime)s] %(levelname)s %(message)s")
    for name in ("gateway", "audit"):
        logging.getLogger(name).setLevel(logging.INFO)
    properties = properties_of(api, options, os.environ)
    bound = {listen(place.host, place.port): place.scheme for place in listen_addresses(api, properties, options)}
    # Run as a command, a service with a SASL login asks its callers for passwords, and so lends nothing by default.
    if os.environ.get(SERVICE_CONTAINER) or (os.environ.get(CONTAINER) and api.protocol(properties) not in OVER_SASL):
        properties = with_container_authentication(api, properties, [each.getsockname()[0] for each in bound])
    # Registries forward requests to each other over one of their listeners.
    wanted = properties.get("inter.instance.protocol") or properties.get("schema.registry.inter.instance.protocol", "")
    own = next((each for each, scheme in bound.items() if scheme == wanted.strip().lower()), next(iter(bound)))
    service = api_of(api, properties, bound[own], own.getsockname()[:2], "https" in bound.values())
    listeners = [listening_with(each, service.app, scheme, properties) for each, scheme in bound.items()]
    urls = ", ".join(f"{scheme}://{Address(*each.getsockname()[:2])}" for each, scheme in bound.items())
    # Testcontainers and scripts wait for Confluent's wording.
    ready = f"The {api.title} is at {urls} (Server started, listening for requests; Ctrl-C stops it)"
    serve(listeners, [service.close], announcement=ready)


def properties_of(api: ServiceSpec, options: argparse.Namespace, environ: Mapping[str, str]) -> dict[str, str]:
    """Returns the service's properties. Options override environment variables, which override the properties file."""
    for pair in options.override:
        if "=" not in pair:
            raise ClientError(f"--override {pair} must be KEY=VALUE")
    properties = {
        **(read_properties(options.file) if options.file else {}),
        **properties_in(environ, api.variables),
        **key_values(options.override),
    }
    written = properties.get(api.bootstrap_key) or properties.get("bootstrap.servers")
    if not written and not options.bootstrap_server:
        for key in ("kafkastore.connection.url", "zookeeper.connect"):
            if key in properties and BOOTSTRAP not in environ and not written:
                from client.zookeeper import brokers_in  # slow to import

                written = brokers_in(properties[key], ZOOKEEPER_S).servers
    bootstrap = written if written and not options.bootstrap_server else bootstrap_of(options)
    client = client_java_options({VARIABLE: environ.get(api.java_variable, "")})
    if (config := target_of(options).config) is not None:
        client |= client_properties(config, servers=bootstrap)
    return {**{f"{api.client}{key}": text for key, text in client.items()}, **properties, api.bootstrap_key: bootstrap}


def listen_addresses(
    api: ServiceSpec, properties: Mapping[str, str], options: argparse.Namespace
) -> list[ListenAddress]:
    """Returns the addresses to listen on. `--host` and `--port` override the first listener."""
    usual = f"http://127.0.0.1:{properties.get('port', '').strip() or api.port}"
    entries = [each.strip() for each in properties.get("listeners", "").split(",") if each.strip()]
    first, *others = map(_parse_listener, entries or [usual])
    port = first.port if options.port is None else options.port
    return [ListenAddress(first.scheme, options.host or first.host, port), *others]


def _parse_listener(entry: str) -> ListenAddress:
    found = _LISTENER.fullmatch(entry)
    if found is None or int(found[3]) > PORT_MAX:
        raise ClientError(f"listeners={entry} must be http://HOST:PORT or https://HOST:PORT")
    return ListenAddress(found[1].lower(), found[2] or "0.0.0.0", int(found[3]))
