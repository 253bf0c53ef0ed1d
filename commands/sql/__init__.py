"""`barnabas sql`: DuckDB answers one SELECT about topics as they are now. Only this package imports DuckDB.

Start with `query.py`, which runs the query. `topics.py` and `files.py` load the rows.

These modules decide the type of a column:

    history.py     matches fields across the versions of a schema
    resolution.py  converts values to the newest version
    unions.py      lays out unions, according to the uses that lineage.py finds in the query
    shapes.py      collects the types that occur
    columns.py     chooses a type, and warns where values differ from it
    losses.py      decides whether the query reads a value that its column lacks
"""
