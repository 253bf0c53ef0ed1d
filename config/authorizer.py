"""Authorization settings: whether there is an authorizer, and the settings of Kafka's StandardAuthorizer.

Kafka treats these as plug-in settings, so they are not in the table of broker configuration keys. Counterpart:
StandardAuthorizer.configure.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from config.node_config import NodeConfig

CLASS: Final = "authorizer.class.name"
SUPER_USERS: Final = "super.users"
ALLOW_EVERYONE: Final = "allow.everyone.if.no.acl.found"
STANDARD: Final = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

_ZOOKEEPER_AUTHORIZERS: Final = frozenset(
    {"kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"}
)
"""The authorizers of ZooKeeper-based Kafka, which stored their ACLs in ZooKeeper."""
_ANOTHER_USER: Final = re.compile(r"[,\s]\s*User:")


def has_authorizer(config: NodeConfig) -> bool:
    return config.authorizer_class_name == STANDARD and CLASS not in config.insecure_ignore


def super_users(config: NodeConfig) -> frozenset[str]:
    """Returns the principals that bypass ACLs, such as `User:admin`."""
    return frozenset(split_super_users(config.original.get(SUPER_USERS, "")))


def split_super_users(text: str) -> list[str]:
    return list(filter(None, map(str.strip, text.split(";"))))


def allows_without_acl(config: NodeConfig) -> bool:
    return is_everyone_allowed(config.original)


def is_everyone_allowed(settings: Mapping[str, str | None]) -> bool:
    return (settings.get(ALLOW_EVERYONE) or "").strip().lower() == "true"


def refusal(config: NodeConfig) -> str | None:
    """Returns why the configured authorizer is not supported.

    Returns None if it is supported, or if no authorizer is set.
    """
    name = config.authorizer_class_name
    if not name or has_authorizer(config):
        return None
    if name == STANDARD:
        return "everyone who can connect can do everything"
    if name in _ZOOKEEPER_AUTHORIZERS:
        return f"{name} had its ACLs in ZooKeeper. Write {CLASS}={STANDARD}, which has them in the cluster's metadata"
    return f"Java classes are not loaded, and {name} would not authorize requests. {CLASS}={STANDARD} is supported"


def successor(name: str) -> str:
    """If `name` is the class name of a ZooKeeper-based authorizer, returns the class name of its KRaft replacement.

    Other names are returned unchanged.
    """
    return STANDARD if name in _ZOOKEEPER_AUTHORIZERS else name


def problems(config: NodeConfig) -> Iterator[str]:
    if has_authorizer(config):
        for name in sorted(super_users(config)):
            if ":" not in name:
                yield (
                    f"{SUPER_USERS}: {name} is not a principal; write User:{name}, and separate several with semicolons"
                )


def warnings(config: NodeConfig) -> Iterator[str]:
    """Yields a warning for each entry of super.users that looks like a comma-separated list of users.

    Kafka separates super users only at semicolons, because a user's name may contain commas.
    """
    if has_authorizer(config):
        for name in sorted(super_users(config)):
            if _ANOTHER_USER.search(name):
                yield f"{SUPER_USERS}: {name} counts as one user; separate several with semicolons"
