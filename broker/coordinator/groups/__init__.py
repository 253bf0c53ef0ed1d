"""The group coordinator: committed offsets, and a subpackage for each type of group. Start with `group_shard.py`."""
