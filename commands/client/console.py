"""`barnabas console`: serves the web console of `gateway/` for any cluster."""

from __future__ import annotations

import argparse
import secrets
from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from typing import Final

from client.addresses import Address, parse_addresses
from client.errors import ClientError
from client.schemas.access import access_of
from client.settings import Settings, settings_of
from commands.arguments import add_cluster, bootstrap_of, target_of
from commands.connecting.connection import client_properties
from commands.secret_files import read_password
from commands.terminal.rows import warn
from config.definition import problem_with_url_path
from credentials.outgoing import OVER_SASL, PLAINTEXT


def add(parser: argparse.ArgumentParser) -> None:
    add_cluster(parser)
    parser.add_argument("--port", type=int, metavar="N", help="the port; default: 8080, or the next free one")
    parser.add_argument(
        "--host", default="127.0.0.1", help="the address to listen on; 127.0.0.1, which only this machine can reach"
    )
    parser.add_argument(
        "--name", dest="names", action="append", default=[], help="a host name that browsers use for it (repeatable)"
    )
    parser.add_argument(
        "--base-path", type=_base_path, default="/", metavar="PATH", help="the path behind a proxy, such as /kafka"
    )
    parser.add_argument("--read-only", action="store_true", help="show everything, and change nothing")
    who = parser.add_mutually_exclusive_group()
    who.add_argument(
        "--logins",
        action="store_true",
        help="require logging in as a Kafka user, even if --command-config has credentials",
    )
    who.add_argument("--password-file", metavar="FILE", help="require the password in its first line instead of a key")
    parser.add_argument(
        "--schema-registry",
        metavar="URL",
        help="the registry with the schemas of records; default: $BARNABAS_SCHEMA_REGISTRY, or schema.registry.url",
    )
    parser.set_defaults(run=run, parser=parser)


PROTOCOL: Final = "security.protocol"
PROBE_S: Final = 2.0
_OWN_LOGIN: Final = ("sasl.jaas.config", "java.security.auth.login.config", "sasl.oauthbearer.token.endpoint.url")


def run(options: argparse.Namespace) -> int:
    from gateway.console.serving import console_of
    from gateway.http.server import Listener, listen, serve

    bootstrap = bootstrap_of(options)
    addresses = parse_addresses(bootstrap)
    properties = client_properties(options.command_config, servers=bootstrap) if options.command_config else {}
    password = _password(options.password_file)
    settings, has_logins = _settings(addresses, properties, wants_logins=options.logins)
    if has_logins and password:
        raise ClientError(
            "--password-file needs the console to have its own Kafka credentials: set them in --command-config"
        )
    registry_url = target_of(options).registry_url() or ""
    bound = listen(options.host, options.port)
    host, port = bound.getsockname()[:2]
    ip = ip_address(host)
    # With its credentials, or from other machines, a console user would gain access that they otherwise lack.
    access = access_of(target_of(options).registry_properties(registry_url))
    has_credentials = settings.security.protocol != PLAINTEXT or bool(access.authorization) or "@" in registry_url
    needs_key = (has_credentials or not ip.is_loopback) and not has_logins and not password
    key = secrets.token_urlsafe() if needs_key else ""
    app = console_of(
        addresses,
        settings,
        is_read_only=options.read_only,
        key=key,
        names={*options.names, options.host},
        base_path=options.base_path,
        has_logins=has_logins,
        password=password,
        registry_url=registry_url,
        registry_access=access,
    )
    here = Address(("127.0.0.1" if ip.version == 4 else "::1") if ip.is_unspecified else host, port)
    path = options.base_path.rstrip("/")
    ready = f"The console is at http://{here}{path}{key and f'/?access_key={key}'} (Ctrl-C stops it)"
    if ip.is_unspecified:
        ready += f"\nIt listens on all interfaces: {Address(host, port)}"
    if not ip.is_loopback and not key:
        warn("Passwords reach the console in plain HTTP: put a proxy with TLS in front of it")
    serve([Listener(bound, app)], announcement=ready)


def _base_path(text: str) -> str:
    if problem := problem_with_url_path(text):
        raise argparse.ArgumentTypeError(f"{text!r} {problem}")
    return text


def _password(file: str | None) -> str:
    password = "" if file is None else read_password(file)
    if file is not None and not password.strip():
        raise ClientError(f"The first line of {file} is empty; it must contain the password")
    return password


def _settings(
    addresses: Sequence[Address], properties: Mapping[str, str], *, wants_logins: bool
) -> tuple[Settings, bool]:
    """Returns the client settings, and whether each user of the console must log in with their own Kafka
    credentials.
    """
    from gateway.apis import settings_without_login

    protocol = properties.get(PROTOCOL, "").strip().upper()
    has_own = any(properties.get(key, "").strip() for key in _OWN_LOGIN)
    if protocol in OVER_SASL and (wants_logins or not has_own):
        return settings_without_login(properties), True
    settings = settings_of(properties)
    if not protocol:
        with_logins = settings_without_login({PROTOCOL: "SASL_PLAINTEXT"})
        if wants_logins or _takes_logins(addresses, with_logins):
            return with_logins, True
    if wants_logins:
        raise ClientError(f"--logins needs {PROTOCOL}=SASL_SSL or SASL_PLAINTEXT, not {protocol}")
    return settings, False


def _takes_logins(addresses: Sequence[Address], settings: Settings) -> bool:
    from gateway.http.logins import Logins

    try:
        return bool(Logins(addresses, settings._replace(request_timeout_s=PROBE_S)).mechanisms())
    except ClientError:
        return False  # The console shows the cause.
