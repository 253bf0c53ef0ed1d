"""Compaction of the logs that this broker leads or follows.

    log_cleaner -> choice -> cleaning --- job ---> compaction_process: storage/compaction (keys, then new segments)
      (the loop)                ^---------- one report for each finished segment, *.cleaned

`cleanable_range.py` decides, as a pure function, which log is worth a pass. A process beside the node reads and writes
(`broker/environment/compactors.py`), because a pass reads whole logs record by record. It reads sealed and synced
segments below the last stable offset. Its files belong to nobody until the loop swaps them in, by renames whose order
lets a restart finish or forget each of them. So that process may die at any time and costs its pass. If the log is cut,
moved, deleted or no longer compacted, the pass is given up.

Readers keep what they rely on: the last batch of each known producer, the last offset before the segments that are not
compacted, and tombstones and markers of transactions until `delete.retention.ms` after the first pass that met them.

In a simulated environment `local_compactor.py` runs the same passes with simulated files and threads.
"""
