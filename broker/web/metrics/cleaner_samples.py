"""Samples of compaction. Counterpart: the MBeans of LogCleaner and LogCleanerManager."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from broker.web.metrics.page import Samples

if TYPE_CHECKING:
    from broker.replication.compaction.log_cleaner import LogCleaner


def cleaner_samples(cleaner: LogCleaner, directories: Iterable[str], samples: Samples, now_ms: int) -> None:
    if not cleaner.is_running:
        return
    counts = dict.fromkeys(directories, 0)
    sizes = dict(counts)
    for replica, cleanable in cleaner.uncleanable.items():
        path = replica.log.log_dir
        counts[path] += 1
        sizes[path] += 0 if cleanable is None else cleanable.dirty_bytes
    stats = cleaner.stats
    manager, threads = "kafka_log_logcleanermanager_", "kafka_log_logcleaner_"
    for path, count in counts.items():
        samples.add(f"{manager}uncleanable_partitions_count", count, path)
        samples.add(f"{manager}uncleanable_bytes", sizes[path], path)
    samples.add(f"{manager}max_dirty_percent", int(100 * stats.dirty_ratio))
    samples.add(f"{manager}time_since_last_run_ms", max(0, now_ms - stats.last_inspection_ms))
    samples.add(f"{threads}max_clean_time_secs", int(stats.longest_s))
    samples.add(f"{threads}max_compaction_delay_secs", stats.delay_ms // 1000)
    samples.add(f"{threads}cleaner_recopy_percent", int(100 * stats.recopied_ratio))
    samples.add(f"{threads}max_buffer_utilization_percent", int(100 * stats.map_utilization))
    samples.add(f"{threads}deadthreadcount", cleaner.dead_compactors)
