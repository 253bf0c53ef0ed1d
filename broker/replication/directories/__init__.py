"""Work on the log directories: flushes, checkpoints, retention, moves between directories, and slow disks.

Start with `maintenance.py`, which schedules the periodic jobs, and `flusher.py`, which syncs logs.
"""
