"""The views: functions that gather the template values of each page from the cluster. Start with `table.py`."""
