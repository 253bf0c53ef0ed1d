"""The views: functions that query the cluster for the values in each page's template. Start with `table.py`."""
