"""Continuous backup of the cluster to an object store. Only a node with `barnabas.backup.url` imports this package.

A backup is a chain of backup points, or points for short. Each point is a state of the cluster that can be restored. It
has the records up to a *cut*: the high watermarks of all partitions at one instant. The records are stored as offset
ranges, and one object in the store holds ranges of many partitions. Read `coordinator.py` first.

    service.py        on every broker: starts the other parts, answers calls, and keeps the status (status.py)
    coordinator.py    on the active broker with the lowest id: makes a backup point every interval
    participant.py    on every broker: reports high watermarks for the cut, and uploads records (uploader.py)
    position_table.py on every broker: finds the logs that have changed; cut_positions.py collects them
    planning.py       decides which offsets to upload; batches.py leaves out damaged ones
    maintenance.py    picks ranges that must be uploaded again (rewriting.py): damaged ranges, small and scattered
                      ranges (consolidation.py), and ranges that share an object with deleted records (erasure.py)
    choices.py        after replicas have diverged, checks that the backup has the chosen replica's records
    checker.py        compares the store with the latest point (check_jobs.py), and starts repairs
    writer.py         appends points, once ownership.py has found that the backup is this cluster's
    expiry.py         deletes old points, even if the store is full
    final_point.py    the point that a broker writes when it stops
    jobs.py           the work of the I/O process

`storage/backup/` has the format.
"""
