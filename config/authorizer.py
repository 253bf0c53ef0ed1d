"""What the configuration says about rights: whether there is an authorizer, and the settings of Apache Kafka's own one.

To Kafka these are settings of a plug-in, so the table of keys does not have them. Counterpart:
StandardAuthorizer.configure.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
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
"""The authorizers of Kafka's releases with ZooKeeper, where their ACLs lay."""
_ANOTHER_USER: Final = re.compile(r"[,\s]\s*User:")


def has_authorizer(config: NodeConfig) -> bool:
    return config.authorizer_class_name == STANDARD and CLASS not in config.insecure_ignore


def super_users(config: NodeConfig) -> frozenset[str]:
    """Returns the principals who may do everything, such as `User:admin`."""
    return frozenset(filter(None, map(str.strip, config.original.get(SUPER_USERS, "").split(";"))))


def allows_without_acl(config: NodeConfig) -> bool:
    return config.original.get(ALLOW_EVERYONE, "").strip().lower() == "true"


def refusal(config: NodeConfig) -> str | None:
    """Says why the class that is to decide about rights does not; None if it does, or if none is set."""
    name = config.authorizer_class_name
    if not name or has_authorizer(config):
        return None
    if name == STANDARD:
        return "everyone who can connect can do everything"
    if name in _ZOOKEEPER_AUTHORIZERS:
        return f"{name} had its ACLs in ZooKeeper. Write {CLASS}={STANDARD}, which has them in the cluster's metadata"
    return f"Java classes are not loaded, and {name} would not decide who may do what. {CLASS}={STANDARD} is served"


def successor(name: str) -> str:
    """Returns the authorizer that has in the metadata what this one had in ZooKeeper; any other stays."""
    return STANDARD if name in _ZOOKEEPER_AUTHORIZERS else name


def problems(config: NodeConfig) -> Iterator[str]:
    if has_authorizer(config):
        for name in sorted(super_users(config)):
            if ":" not in name:
                yield f"{SUPER_USERS}: {name} is no user; write User:{name}, and a semicolon between several"


def warnings(config: NodeConfig) -> Iterator[str]:
    """Yields what Kafka takes for one user, and was hardly meant so. A comma alone may be part of a name."""
    if has_authorizer(config):
        for name in sorted(super_users(config)):
            if _ANOTHER_USER.search(name):
                yield f"{SUPER_USERS}: {name} counts as one user; write a semicolon between several"
