"""Warns about listeners that give other machines full access without authentication.

Apache Kafka has no such warning. A node often starts on a laptop and later moves to a network with the same file. Pure
functions over a NodeConfig.
"""

from __future__ import annotations

import ipaddress

from config.authorizer import CLASS, STANDARD, allows_without_acl, has_authorizer, super_users
from config.listeners import Endpoint
from config.node_config import PROTOCOL_MAP, NodeConfig

ANONYMOUS = "User:ANONYMOUS"


def open_listener_warnings(config: NodeConfig) -> list[str]:
    """Returns one warning for all such listeners, with the remedy, or nothing."""
    if has_authorizer(config) and not allows_without_acl(config) and ANONYMOUS not in super_users(config):
        return []
    found = [endpoint for endpoint in config.listeners if _is_reachable(endpoint.host) and _is_open(config, endpoint)]
    if not found:
        return []
    return [
        f"open to other machines: {', '.join(map(str, found))}. Anyone who can connect there can read, change and "
        "delete everything. If only this machine needs the node, listen on 127.0.0.1. Otherwise set "
        f"{CLASS}={STANDARD}, and require authentication (SASL_SSL in {PROTOCOL_MAP})"
    ]


def _is_open(config: NodeConfig, endpoint: Endpoint) -> bool:
    """Whether clients can connect without authenticating."""
    protocol = config.listener_security_protocol_map[endpoint.listener_name]
    if protocol != "SSL":
        return protocol == "PLAINTEXT"
    of_all = config.original.get("ssl.client.auth", "none")
    return config.original.get(f"listener.name.{endpoint.listener_name.lower()}.ssl.client.auth", of_all) != "required"


def _is_reachable(host: str | None) -> bool:
    """Whether other machines may be able to connect. Any name but localhost counts, since names are not resolved
    here."""
    if host is None:
        return True
    try:
        return not ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() != "localhost"
