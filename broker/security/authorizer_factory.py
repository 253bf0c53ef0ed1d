"""Creates the configured authorizer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from config.authorizer import allows_without_acl, has_authorizer, super_users
from config.node_config import NodeConfig

if TYPE_CHECKING:
    from broker.security.authorizer import Authorizer


def new_authorizer(config: NodeConfig) -> Authorizer | None:
    """Returns None if authorization is disabled."""
    if not has_authorizer(config):
        return None
    from broker.security.authorizer import Authorizer  # only needed with an authorizer
    from broker.security.mechanisms import as_java_reads

    names = super_users(config)
    return Authorizer(names.union(map(as_java_reads, names)), allows_without_acl=allows_without_acl(config))
