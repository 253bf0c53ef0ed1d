"""Reads and searches topics for the records page: forwards, backwards or live, in short steps.

`cursor.py` holds the read position, so the server keeps no state between requests. `scanning.py` fetches, `reading.py`
and `merging.py` make a page of all partitions, and `live.py` follows their ends. `searching.py`, `matchers.py` and
`conditions.py` filter records. `decoding.py` and `formatting.py` decode them, and `shown.py` prepares them for display.
"""
