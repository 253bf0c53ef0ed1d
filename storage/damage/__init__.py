"""Finds damaged or missing records in a log, and writes repaired segments. `broker/repair` decides when.

What a log knows about its damage:

    holes.py             the kinds of evidence, and the table of what follows from each
    state.py             missing offsets that are no holes, and the progress of a repair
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
    lost_ends.py         lets the only replica continue without its first or last segments
    leftover_segments.py moves away the segments that an earlier copy has left
"""
