"""Reads and searches topics for the records page: forwards, backwards or live, in short steps.

`cursor.py` holds the read position, so the server keeps no state between requests. `scanning.py` fetches, `reading.py`
and `merging.py` combine the records of all partitions into a page, and `live.py` follows the log ends. `searching.py`,
`matchers.py` and `conditions.py` filter records, and `no_matches.py` explains an empty result. `decoding.py` and
`formatting.py` decode records, and `shown.py` prepares them for display.
"""
