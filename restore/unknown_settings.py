"""Warns if a restored node's retention might delete records that the original cluster would have kept."""

from __future__ import annotations

from broker.metadata.image import MetadataImage
from common.listing import some_of
from common.quantities import duration_text
from config.node_config import NodeConfig
from config.restore_keys import READ_ONLY
from config.retention_hold import FOREVER, RETENTION_MS


def describe_retention_risk(image: MetadataImage, config: NodeConfig) -> str | None:
    """Returns a warning that this node's default retention may delete restored records, or None if there is no such
    risk.

    Call this if the backup point lacks the original nodes' settings. The original default retention is then unknown,
    and may have been longer than this node's.
    """
    stored = image.configs.of_cluster()
    if not config.is_broker or config.log_retention_ms < 0 or RETENTION_MS in stored or READ_ONLY in stored:
        return None
    names = [name for name in sorted(image.topics.by_name) if _uses_default_retention(image, name)]
    listed = f" ({some_of(names)})" if names else ""
    return (
        "the backup does not have the original nodes' settings. Once this node starts, topics without a "
        f"retention.ms of their own{listed} delete records older than {duration_text(config.log_retention_ms / 1000)}. "
        f"If the original kept them longer, first give each node that retention, or {RETENTION_MS}={FOREVER}"
    )


def _uses_default_retention(image: MetadataImage, topic: str) -> bool:
    own = image.configs.of_topic(topic)
    return "retention.ms" not in own and "delete" in own.get("cleanup.policy", "delete")
