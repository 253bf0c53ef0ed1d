"""Checks whether nodes can stop without making a partition or the controller quorum unavailable.

Start reading at `stop_check.py`, which collects the cluster's state for the rules in `rules.py`. `admin_source.py`
fetches that state for the commands, and `broker/web/node_source.py` for the node's HTTP route.
"""
