"""Parses and compares JSON Schemas, and validates values against them. Start with `schema.py`.

Drafts 4, 6, 7, 2019-09 and 2020-12 are supported.

This package has its own validator, because the library `jsonschema` puts no bound on its work: it runs patterns with
`re`, its `uniqueItems` is quadratic, and each of its errors includes the whole invalid value. The tests check that both
validators accept the same values.
"""
