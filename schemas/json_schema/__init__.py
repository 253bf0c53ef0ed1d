"""Parses, compares and validates with JSON Schema, drafts 4, 6, 7, 2019-09 and 2020-12. Start with `schema.py`.

Validation is written here, because the library `jsonschema` has no bound on its work: its patterns run on `re`, its
`uniqueItems` is quadratic, and each error repeats the value. The tests compare the verdicts with that library's.
"""
