"""Moves records between a cluster and files or pipes. The package contains the text formats, producers and consumers.

Start with `record_source.py` and `read_loop.py` for `barnabas consume`, and with `writer.py` for `barnabas produce`.

`csv_cells.py` reads a CSV cell, and `csv_changes.py` uses that module to warn about values that would change if they
were exported and imported again. To add a format for binary keys and values, add a row in `admin/formats.py`.
"""
