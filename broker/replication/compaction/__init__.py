"""Log compaction for the replicas on this broker.

    event loop:      log_cleaner -> cleanable_range -> cleaner_pass
                                                         | job    ^ one report per finished segment (*.cleaned)
                                                         v        |
    child process:                                     compaction_process -> storage/compaction

`cleanable_range.py` is pure, and decides which log needs compaction. A compaction pass reads whole logs record by
record, which is too much work for the event loop. So a child process does it (`broker/environment/compactors.py`).

The child process reads only sealed, synced segments below the last stable offset, and writes its output to new files.
So if the child process dies, the log is intact and only the work of that pass is lost. The event loop swaps the new
files into the log by renaming them. If the node crashes during the swap, its next start finishes or discards the swap.
A pass is aborted if the log is truncated, moved or deleted, or if compaction is turned off for it.

Compaction keeps the data that readers rely on: the last batch of each known producer, and the last offset before the
uncompacted segments. Tombstones and transaction markers are kept for `delete.retention.ms` after the first pass that
saw them. They are also kept for as long as any replica is out of sync.

In a simulation, `local_compactor.py` runs the same passes with simulated files and threads.
"""
