"""A log directory's journal, with which one disk write syncs the latest batches of any number of logs.

Syncing a segment costs up to three disk writes, and small writes to 1,000 partitions need 1,000 such syncs. Instead,
the node copies the new bytes of all these segments into one file, and syncs only that. The segments remain the data:
nothing is served from the journal, and a clean stop removes it. After a crash, the next start copies the bytes back
before it opens any log. So log recovery need not know about the journal. Apache Kafka has no counterpart.

    format.py      the bytes of the journal's two files
    folder.py      creates, voids, erases and removes these files
    replay.py      completes the segments after a crash; start reading there
    preview.py     shows the result of a replay without making it, for `fsck` and `dump-log`
    guard.py       keeps older releases from starting without a replay
    live_paths.py  enforces invariant 2

`broker/replication/journal/` writes the journal of a running node. Both packages use these terms:

- An *entry* says that some bytes belong at a position of a segment file.
- A *round* writes one *block* with the entries of many logs, and syncs it.
- A *checkpoint* flushes the logs that have entries in one file, while rounds use the other. Then it *voids* that file.
- An entry is *live* from its write until its file is voided.
- To *release* a partition is to wait until it has no live entry, and to give it no new one for a while.

The invariants:

1. In every log, recovery point <= `synced_end` <= log end. Each byte below `synced_end` is synced, in its segment or in
   a live entry.
2. While a path has live entries, their bytes never change, and no other file takes that path. So a replay can be
   repeated. Truncating, replacing a segment and reusing a folder's name need a release. Deleting does not, because the
   replay skips missing files.
3. Entries are voided only when their bytes are synced in the segments.
4. A segment with unsynced bytes in live entries stays open, or Linux could forget that writing it back has failed.
5. No two syncs run on one descriptor at a time, because only one of them would report an error.
6. After a failed sync of the journal or of a segment with live entries, the journal acknowledges and voids nothing.
7. The guard and the run state name the journal before its first entry is written, and until its last one is voided.
"""
