"""Measures the lag of groups in time. Start with `monitor.py`.

A group's coordinator samples the committed offsets and the ends of the partitions on its monotonic clock. Producers
choose record timestamps freely, so those are never used. Produce, fetch and commit requests do no work for it. The
samples are only in memory, so a new coordinator reports lower bounds.
"""
