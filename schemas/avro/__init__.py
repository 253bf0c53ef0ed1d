"""Parses, prints and compares Avro schemas. Also encodes and decodes their values. Start with `schema.py`.

Apache Avro's Java library defines the canonical form and compatibility, because Confluent's registry uses that library.
No Python library prints schemas as Java does. Nor does any limit the work that a crafted value with huge length fields
can cause. So this package uses no Avro library; the tests compare this package's encoded bytes with fastavro's.
"""
