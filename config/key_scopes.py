"""Classifies broker settings (keys) by whether a new node of the same cluster should get their values.

A key is cluster-wide unless one of this module's sets lists it. `tests/unit/config/test_key_scopes.py` fails for a new
key until someone has classified it.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final

from config import tiered_storage, tiered_topics
from config.authorizer import ALLOW_EVERYONE, SUPER_USERS
from config.checks import find_key
from config.restore_keys import RESTORE_KEYS, TAKE_OVER


class Scope(Enum):
    CLUSTER = auto()
    """A cluster-wide setting.

    `barnabas join` copies it from the running nodes, and `barnabas restore` copies it from the backup.
    """
    STORED = auto()
    """A setting whose value is stored in the cluster's metadata, or in the cluster key file from `barnabas init`.

    It is not copied to a new node's server.properties, because the copy would go out of date.
    """
    SIZE = auto()
    """A setting that depends on the number of nodes. A new node's value is computed rather than copied."""
    MACHINE = auto()


STORED_KEYS: Final = frozenset(
    {
        *RESTORE_KEYS,
        TAKE_OVER,
        "barnabas.apply.history",
        "barnabas.backup.secret",
        "barnabas.backup.url",
        "barnabas.compatible.release",
        "barnabas.tiered.accept.store",
    }
)
SIZE_KEYS: Final = frozenset(
    {
        "barnabas.topic.min.replicas",
        "controller.quorum.bootstrap.servers",
        "controller.quorum.voters",
        "default.replication.factor",
        "min.insync.replicas",
        "offsets.topic.replication.factor",
        "rlmm.config.remote.log.metadata.topic.min.isr",
        "rlmm.config.remote.log.metadata.topic.replication.factor",
        "share.coordinator.state.topic.min.isr",
        "share.coordinator.state.topic.replication.factor",
        "transaction.state.log.min.isr",
        "transaction.state.log.replication.factor",
    }
)
MACHINE_KEYS: Final = frozenset(
    {
        # Its identity and its tasks
        "barnabas.apply.enable",
        "barnabas.apply.file",
        "barnabas.compose.project",
        "barnabas.initial.scram.users",
        "barnabas.log.level",
        "barnabas.migrated.cluster",
        "barnabas.migrated.metadata",
        "broker.id",
        "broker.rack",
        "controller.quorum.auto.join.enable",
        "node.id",
        "process.roles",
        # Its listeners
        "advertised.listeners",
        "console.access.key.enable",
        "console.base.path",
        "console.host",
        "console.port",
        "controller.listener.names",
        "early.start.listeners",
        "gateway.allowed.hosts",
        "gateway.host",
        "gateway.registry.config",
        "gateway.registry.port",
        "gateway.rest.config",
        "gateway.rest.https.enable",
        "gateway.rest.port",
        "inter.broker.listener.name",
        "listener.security.protocol.map",
        "listeners",
        "metrics.allowed.hosts",
        "metrics.host",
        "metrics.port",
        "remote.log.metadata.manager.listener.name",
        "security.inter.broker.protocol",
        # Its certificates
        "ssl.key.password",
        "ssl.keystore.certificate.chain",
        "ssl.keystore.key",
        "ssl.keystore.location",
        "ssl.keystore.password",
        "ssl.keystore.type",
        "ssl.truststore.certificates",
        "ssl.truststore.location",
        "ssl.truststore.password",
        "ssl.truststore.type",
        # Its disks and its memory
        "barnabas.disk.reserved.bytes",
        "barnabas.journal.enable",
        "cordoned.log.dirs",
        "log.dir",
        "log.dirs",
        "metadata.log.dir",
        "queued.max.request.bytes",
        "remote.log.metadata.manager.class.path",
        "remote.log.storage.manager.class.path",
        "rsm.config.fetch.chunk.cache.path",
        "rsm.config.fetch.chunk.cache.size",
    }
)
PATH_KEYS: Final = frozenset(
    {
        "java.security.auth.login.config",
        "rsm.config.storage.aws.credentials.file",
        "rsm.config.storage.gcs.credentials.path",
        "rsm.config.storage.root",
        "sasl.oauthbearer.assertion.file",
        "sasl.oauthbearer.assertion.private.key.file",
        "sasl.oauthbearer.assertion.template.file",
    }
)
"""The cluster-wide settings whose value is the path of a file or folder. That path must exist on every machine."""
_PLUGIN_PREFIXES: Final = {
    "remote.log.storage.manager.impl.prefix": tiered_storage.DEFAULT_PREFIX,
    "remote.log.metadata.manager.impl.prefix": tiered_topics.DEFAULT_PREFIX,
}


def find_table_name(name: str, settings: Mapping[str, str | None]) -> str | None:
    """Returns the name under which a setting is listed in the tables of known settings, or None if it is unknown.

    The result can differ from `name` in two ways:

    - A prefix `listener.name.NAME.` is removed.
    - A custom prefix of a plug-in is replaced by the default prefix. For example, `settings` may set the remote storage
      manager's prefix to `my.`. Then `my.KEY` becomes `rsm.config.KEY`.
    """
    names = [name]
    for prefix_key, usual in _PLUGIN_PREFIXES.items():
        if (own := settings.get(prefix_key)) and name.startswith(own):
            names.append(usual + name.removeprefix(own))
    for each in names:
        if (key := find_key(each)) is not None:
            return key.name
        short_name = each.removeprefix(tiered_topics.DEFAULT_PREFIX)
        if each in (SUPER_USERS, ALLOW_EVERYONE) or (
            short_name != each and short_name in tiered_topics.metadata_keys()
        ):
            return each
    return None


def find_scope(table_name: str) -> Scope:
    if table_name in MACHINE_KEYS:
        return Scope.MACHINE
    if table_name in SIZE_KEYS:
        return Scope.SIZE
    return Scope.STORED if table_name in STORED_KEYS else Scope.CLUSTER


def is_path(table_name: str) -> bool:
    return table_name in PATH_KEYS or table_name.startswith("rsm.config.encryption.key.pairs.")
