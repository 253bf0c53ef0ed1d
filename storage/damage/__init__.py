"""Finds damaged or missing records in a log, and writes repaired segments. `broker/repair` decides when to do so.

ARCHITECTURE.md describes a repair from beginning to end. The modules use these terms:

- A *gap* is a range of offsets without batches. It need not be damage, because compaction leaves gaps too.
- A *defect* is a range of offsets with some evidence of damage.
- A *hole* is a defect whose records are certainly damaged or missing. Reads stop there.
- A *doubt* is a defect that may be harmless. Reads continue, and the range is compared with other replicas.
- The *recovery point* is the offset below which a log is known to be synced. A crash cannot explain damage below it.
- The *manifest* lists the synced segments of each log, so that a deleted segment is noticed (storage/manifest.py).

What a log knows about its damage:

    holes.py             the kinds of evidence, and the table of what follows from each
    state.py             offsets that seem to be missing but do not stop reads, and the progress of a repair
    unconfirmed_tail.py  the last batch after a crash, if its offset or leader epoch may be wrong

Finding damage:

    batch_chain.py       splits a segment file into valid batches and damaged ranges
    verification.py      checks one segment's batches, and its indexes against them
    log_verification.py  does that for the segments of an open log
    uncached_file.py     reads from the disk instead of the page cache
    unreadable.py        reads around bad sectors
    lost_segments.py     finds segment files that were deleted or shortened
    load_damage.py       applies these checks while a log is loaded

Repairing it:

    segment_copy.py      copies a segment, and fills its holes with another replica's batches
    segment_merge.py     does that for a compacted log, whose replicas differ
    lost_ends.py         accepts the loss of a log's first or last segments, if there is no other replica
    leftover_segments.py moves aside stale segments that remain after an operator copied the log's folder twice
"""
