"""Groups of the classic protocol (JoinGroup and SyncGroup). Start with `classic_group.py`."""
