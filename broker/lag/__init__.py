"""Measures the lag of groups as a time: how long the oldest unread record has waited. Start with `monitor.py`.

A group's coordinator periodically samples the committed offsets and the partitions' end offsets. A record's wait starts
at the first sample in which the end offset is past the record, measured by the coordinator's monotonic clock. Record
timestamps are never used, because producers choose them freely. The measurement adds no work to produce, fetch and
commit requests. The samples are kept only in memory. So for records that existed before its first sample, a new
coordinator can report only a lower bound of the wait.
"""
