"""Syncs the small writes of all logs in a directory through its journal. `storage/journal` defines the terms and the
invariants, and has the files and the replay.

    journals.py     the journals of a node, and the release of partitions; start reading there
    rounds.py       writes and syncs entries, and acknowledges them
    checkpoints.py  creates one journal, and runs its checkpoints
    file.py         what a node knows about one journal file

A request that a journal cannot take is flushed as without one (`directories/flusher.py`), so no write waits for space
in a journal.
"""
