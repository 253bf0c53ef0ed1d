"""Moves records between a cluster and files or pipes: text formats, and the producers and consumers.

`csv_cells.py` reads a CSV cell, and `csv_changes.py` uses it to warn of values that an export and import would change.
A format for binary keys and values is a row in `admin/formats.py`.
"""
