"""The share group settings that partition leaders need. Where a group sets no value, the broker's setting applies.

Counterpart: ShareGroupConfigProvider.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from common.backoff import exponential_delay
from config.dead_letters import DEAD_LETTERS_VERSION, TOPIC_NAME
from config.dynamic import ConfigLayers

JITTER_MAX: Final = 0.2


class ShareSettings(NamedTuple):
    lock_duration_ms: int = 30_000
    delivery_count_limit: int = 5
    max_record_locks: int = 2000
    can_renew: bool = True
    is_read_committed: bool = False
    auto_offset_reset: str = "latest"
    dead_letter_topic: str = ""
    """The name of the group's dead letter topic; empty if it has none."""
    copies_records: bool = False
    is_strict: bool | None = None
    """Whether a fetch gets at most `max_records` records, even if that splits a batch. If False, it gets whole batches.

    None lets each share partition decide. A share partition starts with whole batches, so a member may get more records
    than it asked for. If a member then fails to process such an oversized delivery before its locks expire, the share
    partition switches to the strict limit.
    """
    backoff_ms: int = 0
    backoff_max_ms: int = 300_000
    delay_ms: int = 0

    @property
    def postpones_records(self) -> bool:
        return self.backoff_ms > 0 or self.delay_ms > 0

    def backoff_s(self, delivery_count: int, jitter: float) -> float:
        """Returns the seconds to wait before redelivering a record that has failed `delivery_count` times.

        `jitter` is a random number from 0 to 1. Jitter can only make the wait longer.
        """
        first_ms, longest_ms = self.backoff_ms * (1 + JITTER_MAX * jitter), max(self.backoff_ms, self.backoff_max_ms)
        return exponential_delay(first_ms, longest_ms, delivery_count - 1) / 1000


def share_settings(layers: ConfigLayers, overrides: Mapping[str, str], share_version: int) -> ShareSettings:
    dead_letter_topic = str(layers.group_value(TOPIC_NAME, overrides) or "")
    is_strict = layers.group_value("barnabas.share.strict.limit", overrides)
    return ShareSettings(
        lock_duration_ms=layers.group_number("share.record.lock.duration.ms", overrides),
        delivery_count_limit=layers.group_number("share.delivery.count.limit", overrides),
        max_record_locks=layers.group_number("share.partition.max.record.locks", overrides),
        can_renew=bool(layers.group_value("share.renew.acknowledge.enable", overrides)),
        is_read_committed=layers.group_value("share.isolation.level", overrides) == "read_committed",
        auto_offset_reset=str(layers.group_value("share.auto.offset.reset", overrides)),
        dead_letter_topic=dead_letter_topic if share_version >= DEAD_LETTERS_VERSION else "",
        copies_records=bool(layers.group_value("errors.deadletterqueue.copy.record.enable", overrides)),
        is_strict=None if is_strict is None else bool(is_strict),
        backoff_ms=layers.group_number("barnabas.share.backoff.ms", overrides),
        backoff_max_ms=layers.group_number("barnabas.share.backoff.max.ms", overrides),
        delay_ms=layers.group_number("barnabas.share.delay.ms", overrides),
    )
