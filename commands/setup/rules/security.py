"""Finds the keys with which a `--settings` file would override the security settings from `init` and `join`.

What happens to these keys depends on the file:

- If it is the whole server.properties of a former node, its security settings are outdated. They are ignored, and the
  generated ones stay.
- In any other file, security settings are the user's deliberate choice, so they are applied.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from admin.revocation import REVOCATION_KEY
from commands.setup.node_settings import CLIENTS, CONTROLLER, NODES
from config import authorizer
from config.cluster_settings import ClusterSettings
from config.key_scopes import find_table_name

NODE_KEYS: Final = frozenset(
    {"node.id", "broker.id", "listeners", "advertised.listeners", "log.dir", "log.dirs", "metadata.log.dir"}
)
_LISTENER_PREFIX: Final = "listener.name."
_LOGIN_KEYS: Final = ("principal.builder.class", "sasl.enabled.mechanisms", REVOCATION_KEY)
_CERTIFICATE_KEYS: Final = (
    "ssl.client.auth",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.password",
    "ssl.keystore.",
    "ssl.principal.mapping.rules",
    "ssl.truststore.",
)
"""The prefixes of the settings that affect authentication with TLS certificates. The nodes and the administrator log in
with certificates.
"""
_PROTECTED_PREFIXES: Final = (
    authorizer.ALLOW_EVERYONE,
    authorizer.CLASS,
    "controller.quorum.",
    "sasl.mechanism.",
    "security.inter.broker.protocol",
    *_LOGIN_KEYS,
    *_CERTIFICATE_KEYS,
)
_PROTECTED_BY_LISTENER: Final = {
    # Clients log in with passwords, so their listener may have a certificate of the owner's.
    CLIENTS: (*_LOGIN_KEYS, "sasl."),
    NODES: (*_LOGIN_KEYS, *_CERTIFICATE_KEYS),
    CONTROLLER: (*_LOGIN_KEYS, *_CERTIFICATE_KEYS),
}


def is_node_file(names: Collection[str]) -> bool:
    return not NODE_KEYS.isdisjoint(names)


def find_overriding_keys(settings: ClusterSettings, given: Mapping[str, str]) -> list[str]:
    """Returns the keys in `given` that would change the node's authorizer, logins or quorum.

    `settings` has the node's current values. In `settings`, None stands for a secret that the cluster did not reveal. A
    new value for such a secret cannot be compared, and does not count as a change.
    """
    return [
        name
        for name, value in given.items()
        if _is_protected(name)
        and not (name in settings and settings[name] in (None, value))
        and not (name == authorizer.ALLOW_EVERYONE and not authorizer.is_everyone_allowed(given))
    ]


def _is_protected(name: str) -> bool:
    if not name.startswith(_LISTENER_PREFIX):
        return name.startswith(_PROTECTED_PREFIXES)
    listener = name.split(".")[2].upper()
    return (find_table_name(name, {}) or name).startswith(_PROTECTED_BY_LISTENER.get(listener, ()))


def list_super_users(*layers: ClusterSettings) -> list[str]:
    """Returns the principals in `super.users` of all the given settings, without duplicates."""
    names = (name for each in layers for name in authorizer.split_super_users(each.get(authorizer.SUPER_USERS) or ""))
    return list(dict.fromkeys(names))
