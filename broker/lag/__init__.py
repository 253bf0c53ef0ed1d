"""Measures a group's lag as a duration: how long the oldest unread record has waited. Start with `monitor.py`.

A group's coordinator periodically samples the committed offsets and the partitions' end offsets. A record's wait starts
at the first sample in which the end offset is past the record. The wait is measured with the coordinator's monotonic
clock. Record timestamps are never used, because producers choose them freely. The measurement adds no work to produce,
fetch and commit requests. The samples are kept only in memory. So if a record existed before a new coordinator's first
sample, that coordinator can report only a lower bound of the wait.
"""
