"""Log compaction for the replicas on this broker.

    log_cleaner -> cleanable_range -> cleaner_pass --- job ---> compaction_process: storage/compaction
      (event loop)                          ^---------- one report per finished segment, *.cleaned

`cleanable_range.py` is a pure function that decides which log needs compaction. A child process does the I/O
(`broker/environment/compactors.py`), because a pass reads whole logs record by record. The process reads sealed, synced
segments below the last stable offset. Its output is not part of the log until the event loop swaps it in, by renames
that a restart can finish or discard. So if the process dies, only its pass is lost. A pass is aborted if the log is
truncated, moved, deleted or no longer compacted.

Compaction keeps the data that readers rely on: the last batch of each known producer, and the last offset before the
uncompacted segments. Tombstones and transaction markers are kept for `delete.retention.ms` after the first pass that
saw them. They are also kept for as long as any replica is out of sync.

In a simulation, `local_compactor.py` runs the same passes with simulated files and threads.
"""
