"""Measures the lag of groups as a time: how long the oldest unread record has waited. Start with `monitor.py`.

A group's coordinator samples the committed offsets and the partitions' end offsets, and times the samples with its
monotonic clock. Producers choose record timestamps freely, so those timestamps are never used. The measurement adds no
work to produce, fetch and commit requests. The samples are only in memory, so a new coordinator can report only a lower
bound for the wait of older records.
"""
