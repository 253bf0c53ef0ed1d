"""Share groups (KIP-932): their members, assignments and partitions. Start with `share_group.py`."""
