"""Read-only checks of a stopped node's log directories. Start reading at directory.py.

Each finding has a location, a problem and a remedy.

    log.py             one log, using:
      layout.py          its files, and leftovers
      segment.py         one segment: storage/damage/batch_chain.py finds its batches, indexes.py verifies its indexes
      producers.py       the replay of batches, to check producer snapshots and transaction indexes
      epochs.py          the leader epoch checkpoint
    directory.py       a log directory with its checkpoints, and all directories of one node
    findings.py        the results; remedies.py has the advice
    disk_reader.py     read-only access to the host's file system

Some states are normal after a crash, and others are damage. The checks tell them apart by what the node's next start
would do (storage/log_loader.py). fsck/metadata_check.py adds checks for the metadata log. Kafka has no counterpart.
"""
