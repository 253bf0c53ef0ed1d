"""The partitions that this broker hosts. Start with `replica.py`.

    replica_manager.py  all replicas; publisher.py applies metadata changes to them
    replica.py          one partition: its log, its role, its delayed requests
    partition.py        leadership, ISR (shrink and expand) and high watermark; does no I/O
    leader/             reads for fetches, fetch sessions, the purgatory, ISR changes
    follower/           replica fetchers
    directories/        log directories: flushes, retention, moves, slow and failed disks
    journal/            syncs the small writes of many logs together
    compaction/         the log cleaner

Log directories fail independently. Suppose that a directory holds a partition's only in-sync replica, and the operator
removes that directory from `log.dirs`. The partition then stays offline until the directory is back, whereas Kafka
recreates it empty.

To move a log to another directory, the broker copies the log and syncs the copy. It then renames the old log, and gives
the copy the old log's name. After a crash at any step, at least one complete log exists, and the next start continues
the move.
"""
