"""The partitions that this broker hosts. Start with `replica.py`.

    replica_manager.py  all replicas; publisher.py applies metadata changes to it
    replica.py          one partition: its log, its role, its delayed requests
    partition.py        leadership, ISR (shrink and expand) and high watermark; pure
    leader/             reads for fetches, fetch sessions, the purgatory, ISR changes
    follower/           replica fetchers
    directories/        log directories: flushes, retention, moves, slow and failed disks
    compaction/         the log cleaner

Log directories fail independently. If a directory that held the only in-sync replica is removed from `log.dirs`, the
partition stays offline until that directory is back. Kafka recreates the partition empty. A move to another directory
syncs the copy, renames the old log and then renames the copy, so a restart finds one of the two and continues.
"""
