"""Runs `barnabas console`."""

from __future__ import annotations

import argparse
import secrets
from ipaddress import ip_address

from client.addresses import Address, parse_addresses
from client.credentials.outgoing import PLAINTEXT
from commands.clusters.arguments import bootstrap_of
from commands.clusters.doctor import settings_for
from gateway.console.serving import console_of
from gateway.http.server import Listener, listen, serve


def run(options: argparse.Namespace) -> int:
    settings = settings_for(options)
    addresses = parse_addresses(bootstrap_of(options))
    bound = listen(options.host, options.port)
    host, port = bound.getsockname()[:2]
    ip = ip_address(host)
    # With its credentials, or from other machines, a visitor could do more than without the console.
    key = "" if settings.security.protocol == PLAINTEXT and ip.is_loopback else secrets.token_urlsafe()
    app = console_of(addresses, settings, is_read_only=options.read_only, key=key, names={*options.names, options.host})
    here = Address(("127.0.0.1" if ip.version == 4 else "::1") if ip.is_unspecified else host, port)
    print(f"The console is at http://{here}{key and f'/?access_key={key}'} (Ctrl-C ends it)", flush=True)
    serve([Listener(bound, app)])
