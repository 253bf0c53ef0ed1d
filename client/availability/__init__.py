"""Checks whether nodes can stop without making a partition or the controller quorum unavailable.

Start reading at `stop_check.py`, which collects the cluster's state for the rules in `rules.py`. The commands fetch
that state with `admin_source.py`. The node's HTTP route fetches it with `broker/web/node_source.py`.
"""
