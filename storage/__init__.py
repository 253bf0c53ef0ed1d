"""Stores partition logs on disk, in Apache Kafka's own format. Start reading at log.py.

    log.py         appends, truncation and offsets; readable_log.py is the read-only part
    segment.py     one segment with its indexes
    log_loader.py  finds a log's files at startup; recovery.py repairs them after an unclean stop
    directory.py   a log directory with its checkpoints, and all log directories of a node
    journal/       lets one disk write sync many logs, and completes their segments after a crash
    damage/        finds damaged or missing records, and writes repaired segments

The caller passes in the time and the settings (`LogConfig`). Nothing here knows about replicas, Raft or the node's
configuration.

How the log survives a crash:

- A short or failed write is truncated before anything follows it. If that fails, the directory goes offline.
- Appends stop before the disk is full, so that metadata and checkpoints can still be written (disk_space.py).
- A failed sync is never tried again: the directory stays offline until the node restarts. Recovery then writes the
  unsynced data again, and reads it back from the disk (rewrite.py).
- New files and renames become durable with the next flush of their directory. A new log's first flush also syncs the
  file with its topic id. So if a log has records but no topic id, the node crashed before that first flush. Such a log
  is renamed as stray, as in Kafka.
- Checkpoints are written under a temporary name, synced and renamed. A checkpointed offset is never ahead of the log on
  disk.
- A clean shutdown flushes and closes all logs, writes the checkpoints, then `.kafka_cleanshutdown`. The next start
  removes that file before it touches a log.
- After an unclean shutdown, recovery reads every log from its recovery point, and truncates the log after the last
  valid batch. It also rebuilds the indexes, the producer state and the leader epochs.
- A gap in the offsets is legal in every log, because Apache Kafka may have compacted the log. But a crash also leaves a
  gap if it cuts off the unsynced end of a segment. To tell these cases apart, a rolled segment is marked as "unsealed"
  until it is synced. Recovery treats a gap after an unsealed segment as an incomplete write.
- A time index without its segment shows that the segment's file was lost.
- Logs that the metadata does not know are renamed to `...-stray` and kept. Foreign files and folders are left alone
  (log_folders.py).
"""
