"""Runs the long tests in named parts, called shards, and records the commit on which each has passed.

`table.py` says which tests belong to each shard, `records.py` keeps the results in `passed/`, and `runner.py` is the
program behind `make long`:

    python -m tests.shards                    runs all shards, one after another
    python -m tests.shards zookeeper docker   runs these shards
    python -m tests.shards --status           shows when each shard has last passed
"""
