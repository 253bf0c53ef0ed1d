"""Diagnosis of a cluster, for `barnabas doctor`, `explain`, `top` and `bundle`.

Start with `collector.py`, which builds a snapshot of the cluster's state. `findings` uses nothing but the snapshot, so
a saved snapshot gives the same findings later and on another machine.
"""
