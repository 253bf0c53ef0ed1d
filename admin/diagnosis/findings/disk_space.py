"""Says how to free space on a broker's disk. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from admin.diagnosis.findings.addresses import suggest_change, suggest_command
from admin.diagnosis.remedy import Advice, Command, advise, join_steps, prefix_advice
from admin.diagnosis.snapshot import Broker, LogDir, Snapshot, Topic
from common.quantities import duration_text, size_text
from config.migration import SOURCE_KEY
from protocol.extensions.safeguards import Reason

HOUR_MS: Final = 3_600_000
DAY_MS: Final = 24 * HOUR_MS
LARGE_SHARE: Final = 0.1
"""Deleting records is worth advising only for a topic that takes this share of the disk."""
WORTHWHILE_SHARE: Final = 0.01
"""Deleting the records that have been read is advised only if that frees this share of the disk."""
NEARLY_FULL: Final = 0.90
PLENTY_BYTES: Final = 50 << 30
"""A disk with this much free space never counts as nearly full."""
SOON_S: Final = 3 * 86_400


def is_nearly_full(disk: LogDir) -> bool:
    return (
        disk.total_bytes > 0
        and 0 <= disk.usable_bytes < PLENTY_BYTES
        and 1 - disk.usable_bytes / disk.total_bytes >= NEARLY_FULL
    )


def is_short_of_space(broker: Broker) -> bool:
    """Whether one of the broker's disks is nearly full, or will be full soon."""
    forecasts = broker.forecast.full_in_s.values()
    return any(map(is_nearly_full, broker.log_dirs)) or any(each is not None and each < SOON_S for each in forecasts)


def list_large_topics(snapshot: Snapshot, broker: Broker) -> list[tuple[int, Topic]]:
    """Returns the users' large topics with their bytes on the broker, the largest first.

    With several disks, the snapshot does not say which has a topic, and the result is empty.
    """
    if len(broker.log_dirs) != 1 or broker.log_dirs[0].total_bytes <= 0:
        return []
    sizes = (
        (sum(each.size_bytes for each in topic.partitions if broker.id in each.replicas), topic)
        for topic in snapshot.topics
        if not topic.name.startswith("_")
    )
    large = (each for each in sizes if each[0] >= LARGE_SHARE * broker.log_dirs[0].total_bytes)
    return sorted(large, key=lambda each: -each[0])


def find_local_retention(settings: Mapping[str, str | None]) -> int | None:
    """Returns a topic's retention.ms, or None unless that alone decides what its disks keep."""
    if settings.get("cleanup.policy") != "delete" or settings.get("remote.storage.enable") == "true":
        return None
    text = settings.get("retention.ms")
    return int(text) if text and not settings.get(SOURCE_KEY) else None


def advise_freeing(snapshot: Snapshot, broker: Broker, retention_ms: int) -> Advice:
    """Offers first to delete the records that have been read, if that helps, and then the other ways to free space."""
    others = _advise_keeping_less(snapshot, broker, retention_ms)
    sizes = ((topic.read_bytes.get(broker.id, 0), topic.name) for _, topic in list_large_topics(snapshot, broker))
    size, name = max(sizes, default=(0, ""))
    if not size or size < WORTHWHILE_SHARE * broker.log_dirs[0].total_bytes:
        return others
    text = f"to free about {size_text(size)} there, delete the records of {name} that all its groups have read"
    trim = Command(suggest_command(snapshot, "topic", "trim", "--read", names=[name]), deletes_from=name)
    return join_steps(advise(text, trim), prefix_advice("Or ", others))


def _advise_keeping_less(snapshot: Snapshot, broker: Broker, retention_ms: int) -> Advice:
    """Offers `retention_ms` for a large topic, if that is known to be shorter than its retention.

    While retention is paused, the setting would free nothing, and then delete records when nobody expects it.
    """
    text = "enlarge the disk, remove other files from it, or lower retention.ms of a large topic"
    is_paused = any(each.reason == Reason.RETENTION_PAUSED for each in broker.safeguards)
    for size, topic in () if is_paused else list_large_topics(snapshot, broker):
        if topic.retention_ms is not None and not 0 <= topic.retention_ms <= retention_ms:
            shorten = suggest_change(
                snapshot, "config", "set", "topic", names=[topic.name, f"retention.ms={retention_ms}"]
            )
            warning = (
                f"Topic {topic.name} takes {size_text(size)} there. To delete its records older than "
                f"{duration_text(retention_ms / 1000)} for good, now and in future"
            )
            return join_steps(text, advise(warning, shorten._replace(deletes_from=topic.name)))
    return advise(f"{text}. To see the topics' sizes", suggest_command(snapshot, "topic", "describe"))
