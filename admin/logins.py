"""Finds out whether clients log in to a cluster. ACLs matter only there: otherwise all clients are the same user."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from client.client import Client
from client.configs import BROKER, Resource, describe_configs
from credentials.outgoing import OVER_SASL


def has_logins(client: Client, brokers: Iterable[int]) -> bool:
    """Whether a listener of one of these brokers asks for a password or a certificate. Raises ClientError."""
    for broker in brokers:
        resource = Resource(BROKER, str(broker))
        settings = {each.name: each.value or "" for each in describe_configs(client, [resource])[resource]}
        if any(_has_login(name, settings) for name in _list_broker_listeners(settings)):
            return True
    return False


def _list_broker_listeners(settings: Mapping[str, str]) -> set[str]:
    return _read_list(settings, "listeners").keys() - _read_list(settings, "controller.listener.names").keys()


def _has_login(listener: str, settings: Mapping[str, str]) -> bool:
    protocol = _read_list(settings, "listener.security.protocol.map").get(listener, listener)
    own_key = f"listener.name.{listener.lower()}.ssl.client.auth"
    client_auth = settings.get(own_key, settings.get("ssl.client.auth", "none"))
    return protocol in OVER_SASL or (protocol == "SSL" and client_auth.lower() != "none")


def _read_list(settings: Mapping[str, str], key: str) -> dict[str, str]:
    """Splits each entry of a list at its first colon. Listeners and protocols are compared in upper case."""
    entries = (each.partition(":") for each in settings.get(key, "").upper().split(","))
    return {name.strip(): rest.strip() for name, _, rest in entries}
