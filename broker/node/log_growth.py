"""Estimates how much more disk space the logs will use before retention stops their growth."""

from __future__ import annotations

import math
from array import array
from collections.abc import Hashable, Mapping
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from storage.log_config import LogConfig

DAY_S: Final = 86_400
STEPS_PER_DAY: Final = 24
OVERSHOOT: Final = 0.05
"""The fraction by which a log may exceed its estimated maximum size. Some excess is normal, because retention runs only
periodically and traffic varies.
"""


class LogSample(NamedTuple):
    segments: Mapping[int, int]
    """The size of each segment, by its base offset."""
    config: LogConfig


class LogHistory:
    """The last day's samples of one log: its size, and the bytes that were appended to it."""

    __slots__ = ("_appended", "_last_segment", "_sizes", "config")

    def __init__(self, sample: LogSample) -> None:
        self.config = sample.config
        self._last_segment = max(sample.segments.items(), default=(0, 0))
        self._sizes = array("q", [sum(sample.segments.values())])
        self._appended = array("q")

    def add(self, sample: LogSample) -> None:
        base, size = self._last_segment
        newer = sum(each for offset, each in sample.segments.items() if offset >= base)
        self._appended.append(max(0, newer - size) if base in sample.segments else newer)
        self._sizes.append(sum(sample.segments.values()))
        del self._appended[:-STEPS_PER_DAY], self._sizes[: -STEPS_PER_DAY - 1]
        self._last_segment = max(sample.segments.items(), default=(0, 0))
        self.config = sample.config

    @property
    def growth(self) -> int:
        return self._sizes[-1] - self._sizes[0]

    def estimate_headroom(self) -> float | None:
        """Returns the number of bytes by which the log will still grow before retention stops its growth.

        Returns None if that cannot be estimated: the log gets no writes, has no retention limit, or is already well
        beyond that limit.
        """
        config = self.config
        daily = sum(self._appended) * STEPS_PER_DAY / max(1, len(self._appended))
        if not daily or config.is_start_frozen or not config.deletes_old_segments:
            return None
        kept_ms, kept_bytes = config.retention_ms, config.retention_bytes
        if config.is_tiered:
            kept_ms, kept_bytes = config.local_retention_ms, config.local_retention_bytes
        per_ms = daily / DAY_S / 1000
        kept = min(per_ms * kept_ms if kept_ms >= 0 else math.inf, kept_bytes if kept_bytes >= 0 else math.inf)
        segment = min(config.segment_bytes, per_ms * config.segment_ms)  # It expires only with its newest record.
        headroom = kept + segment - self._sizes[-1]
        return max(headroom, 0) if -OVERSHOOT * self._sizes[-1] <= headroom < math.inf else None


class LogGrowth:
    """Estimates the growth of all logs on one disk. The caller must take STEPS_PER_DAY samples a day. To take a sample,
    call `add_log` for each log, and then call `finish_sample`.
    """

    def __init__(self) -> None:
        self._logs: dict[Hashable, LogHistory] = {}
        self._sampled: dict[Hashable, LogHistory] = {}
        self._free: list[int] = []
        self._headroom = 0.0
        self._limited_growth = 0
        self.earliest_full_in_s = 0.0
        """A lower bound on the time until the disk is full, if traffic stays as it was during the last day."""

    def add_log(self, name: Hashable, sample: LogSample) -> None:
        if (history := self._logs.get(name)) is None:
            history = LogHistory(sample)
        else:
            history.add(sample)
        self._sampled[name] = history
        if (headroom := history.estimate_headroom()) is not None:
            self._headroom += headroom
            self._limited_growth += history.growth

    def finish_sample(self, free_bytes: int) -> None:
        self._free = [*self._free[-STEPS_PER_DAY:], free_bytes]
        other_growth = self._free[0] - free_bytes - self._limited_growth
        spare = free_bytes - self._headroom
        if not (self._headroom or self._limited_growth) or spare <= 0:
            self.earliest_full_in_s = 0.0
        else:
            self.earliest_full_in_s = spare / other_growth * DAY_S if other_growth > 0 else math.inf
        self._logs, self._sampled = self._sampled, {}
        self._headroom, self._limited_growth = 0.0, 0
