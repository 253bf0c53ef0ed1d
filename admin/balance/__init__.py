"""Plans and executes replica moves, for `cluster rebalance` and `cluster decommission`.

Start with `planner.py`. Only `observe.py`, `executor.py` and `throttle.py` do I/O.
"""
