"""Parses, prints and compares Avro schemas. Also encodes and decodes their values. Start with `schema.py`.

The canonical form and the compatibility rules follow Apache Avro's Java library, which Confluent's registry uses.

This package uses none of Python's Avro libraries, for two reasons. They do not print schemas as Java does. They also
do an unlimited amount of work on a crafted value with huge length fields. The tests compare this package's encoded
bytes with fastavro's.
"""
