"""Read-only checks of a stopped node's log directories. Each finding has a location, a problem and a remedy.

    log.py             one log, using:
      layout.py          its files, and leftovers
      segment.py         one segment: chain.py finds its batches, contents.py decodes them, indexes.py verifies its
                         indexes
      producer_files.py  producer snapshots and transaction indexes; producers.py replays the batches for them
      epochs.py          the leader epoch checkpoint
    directory.py       a log directory with its checkpoints, and all directories of one node
    findings.py        the results; remedies.py has the advice
    disk_reader.py     read-only access to the host's file system

The behaviour of the next start (storage/loading.py) defines which states are normal after a crash and which are damage.
fsck/metadata_check.py adds checks for the metadata log. Kafka has no counterpart.
"""
