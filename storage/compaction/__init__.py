"""Log compaction: rewrites sealed segments, keeping the latest record of each key.

    compact.py         the entry point: one pass over a log
    job.py             the input and the reports of a pass
    key_map.py         the latest offset of each key
    chunks.py          reads a segment in large chunks
    transactions.py    tracks aborted batches and obsolete markers
    record_filter.py   selects the records to keep
    output.py          writes a cleaned segment
    throttle.py        limits the I/O rate

The thread that owns the log replaces the old segments with the cleaned ones. This package never changes a segment that
is in use. Kafka's counterpart: LogCleaner's Cleaner.
"""
