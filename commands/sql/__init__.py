"""`barnabas sql`: DuckDB answers one SELECT about topics as they are now. Only this package imports DuckDB.

Start with `query.py`, which runs the query. `topics.py` and `files.py` load the rows.
`projection.py` decodes only the fields that the query uses.
`parquet_input.py` is the part of `produce` that needs DuckDB.

These modules decide the type of a column:

    history.py     matches fields across the versions of a schema
    resolution.py  converts values to the newest version
    unions.py      lays out unions, according to the uses that lineage.py finds in the query
    shapes.py      collects the types that occur
    columns.py     chooses a type, and lists the values that it cannot hold

These find out whether the result would be wrong, which fails the query (`commands/result_rule.py`):

    losses.py      the query reads a value that its column lacks
    text_order.py  it orders numbers or dates as text, at a place that sortings.py finds
    escapes.py     JSON escapes hide a match
    keys.py        a key's JSON quotes hide a match
    variants.py    compares the result with that of a corrected query, for the last two
"""
