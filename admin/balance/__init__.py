"""Plans where replicas go, for `cluster rebalance` and `cluster decommission`. Only `observe.py` does I/O."""
