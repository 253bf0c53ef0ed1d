"""Checks of data directories whose node is stopped: what is wrong, where, and what to do about it. Nothing is written.

    log.py             one log, of which each of these looks at a part:
      layout.py          the files that make up the log, and leftovers
      segment.py         one segment; chain.py tells its batches apart, contents.py opens them, indexes.py follows the
                         entries of its indexes
      producer_files.py  snapshots and aborted transactions; producers.py replays the batches for them
      epochs.py          the leader epochs
    directory.py       a log directory with its checkpoints, and several directories of one node
    findings.py        what comes of it; remedies.py, what to do
    reading.py         the file system of the host, for reading only

What is legal after a crash and what is damage follows from what the next start does (storage/log_loader.py). The
metadata log has a check of its own on top of this one, in fsck/metadata_check.py. Kafka has no counterpart.
"""
