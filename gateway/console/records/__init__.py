"""Reads and searches topics for the records page: forwards, backwards or live, in short steps.

`cursor.py` holds the read position, so the server keeps no state between requests. `scanning.py` fetches, `reading.py`
merges partitions into a page, `searching.py` and `matchers.py` filter records, and `shown.py` formats them.
"""
