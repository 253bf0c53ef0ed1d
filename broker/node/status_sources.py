"""The *sources*: one function for each node status listed in `protocol/extensions/node_status.py`.

A source returns None while the node has nothing to report. A source is called only when a request asks for its status,
so the source may use components that do not exist yet when it is defined.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from broker.api.handlers.context import StatusSources
from broker.metadata.broker_hosts import list_hosts
from broker.metadata.image import ConfigResourceType
from broker.metadata.normalized_keys import has_choice, normalizes_keys
from config.backup_secret import secret_of
from config.cluster_settings import report_settings
from config.migration import SOURCE_KEY
from config.protection import PROTECTED
from protocol.extensions import node_status
from protocol.extensions.broker_backup import SECRET_ID_KEY, UPLOADED_BYTES_KEY
from protocol.extensions.client_access import ClientAccess
from protocol.extensions.log_recovery import RecoveryStatus
from protocol.extensions.node_status import Status

if TYPE_CHECKING:
    from broker.node.node import Node


def controller_sources(node: Node) -> StatusSources:
    return dict(
        (
            _source(node_status.SETTINGS, lambda: _report_settings(node)),
            _source(node_status.CONTROLLERS, lambda: sorted(node.quorum.cache.image.cluster.controllers)),
        )
    )


def broker_sources(node: Node) -> StatusSources:
    sources = dict(
        (
            *controller_sources(node).items(),
            _source(node_status.BACKUP, lambda: _describe_backup(node)),
            _source(node_status.SHARED_DISK, lambda: _find_shared_disk(node)),
            _source(node_status.STORE_ERROR, lambda: _find_store_error(node)),
            _source(node_status.SAFEGUARDS, lambda: node.broker.replicas.safeguards.listed() or None),
            _source(node_status.RECOVERY, lambda: _describe_recovery(node)),
            _source(node_status.GATEWAY_ERROR, lambda: _find_gateway_error(node)),
            _source(node_status.HEALTH, lambda: node.health.status()),
            _source(node_status.HOSTS, lambda: _list_hosts(node)),
            _source(node_status.SCRUB, lambda: node.broker.scrubber.status()),
            _source(node_status.DIFFERENCES, lambda: node.broker.repairs.list_differences()),
            _source(node_status.FORECAST, node.forecast),
            _source(node_status.SATURATION, lambda: node.saturation.status(with_users=True)),
            _source(node_status.REFUSALS, lambda: node.broker.refusal_monitor.report()),
            _source(node_status.CLUSTER_FILE, node.cluster_file.status),
            _source(node_status.CLIENT_ACCESS, lambda: _describe_client_access(node)),
            _source(node_status.UNFINISHED_COPIES, lambda: _list_unfinished_copies(node)),
            _source(node_status.NORMALIZED_KEYS, lambda: _describe_normalized_keys(node)),
            _source(node_status.PROTECTED_TOPICS, lambda: _list_protected_topics(node)),
        )
    )
    unmatched = [each.key for each in sources.keys() ^ set(node_status.STATUSES)]
    assert not unmatched, f"each status needs a place in STATUSES and a source: {unmatched}"
    return sources


def _source[T](status: Status[T], read: Callable[[], T | None]) -> tuple[Status[T], Callable[[], object]]:
    """Returns its arguments as a pair.

    It exists so that the type checker verifies that `read` returns the value type that `status` declares.
    """
    return status, read


def _report_settings(node: Node) -> dict[str, str | None]:
    layers = node.dynamic_config.layers
    return report_settings(layers.static.original, layers.broker)


def _list_hosts(node: Node) -> dict[int, str]:
    brokers = node.quorum.cache.image.cluster.brokers.values()
    return list_hosts(brokers, node.broker.services.config.inter_broker_listener_name)


def _list_unfinished_copies(node: Node) -> list[str] | None:
    image = node.quorum.cache.image
    return sorted(name for name in image.topics.by_name if SOURCE_KEY in image.configs.of_topic(name)) or None


def _list_protected_topics(node: Node) -> dict[str, bool]:
    resources = node.quorum.cache.image.configs.resources
    return {
        node_status.PROTECTED_TOPICS.key + resource.name: True
        for resource, config in resources.items()
        if PROTECTED in config and resource.type == ConfigResourceType.TOPIC
    }


def _describe_backup(node: Node) -> dict[str, str] | None:
    backup = node.broker.backup
    if backup is None or not backup.is_started:
        return None
    secret = secret_of(node.dynamic_config.layers.static)
    own = {SECRET_ID_KEY: "" if secret is None else secret.id.hex(), UPLOADED_BYTES_KEY: str(backup.uploaded_bytes)}
    return backup.status.as_entries() | own


def _find_shared_disk(node: Node) -> str | None:
    backup = node.broker.backup
    return None if backup is None else backup.shared_disk.directory or None


def _find_store_error(node: Node) -> str | None:
    tiering = node.broker.tiering
    return None if tiering is None else tiering.status.store_error


def _describe_recovery(node: Node) -> RecoveryStatus | None:
    status = node.broker.services.log_reporter.status()
    return None if status == RecoveryStatus() else status


def _find_gateway_error(node: Node) -> str | None:
    return None if node.gateway is None else "; ".join(node.gateway.problems) or None


def _describe_normalized_keys(node: Node) -> str | None:
    """A separate proxy of an older cluster must not begin to follow this node's setting: its keys would move."""
    image = node.quorum.cache.image
    return str(normalizes_keys(node.dynamic_config.config, image)).lower() if has_choice(image) else None


def _describe_client_access(node: Node) -> ClientAccess:
    return ClientAccess(node.security.describe_client_listener(), node.describe_registry())
