"""Reading topics for a page: forwards, backwards and live, all or what a search finds, in short turns.

`cursor.py` says where a reading is, so that nothing of it is kept here between two requests. `scanning.py` reads,
`merging.py` puts partitions together, `searching.py` and `matchers.py` find records, and `shown.py` makes them text.
"""
