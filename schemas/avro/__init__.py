"""Parses, prints and compares Avro schemas. Also encodes and decodes their values. Start with `schema.py`.

Apache Avro's Java library defines the canonical form and compatibility, because Confluent's registry uses that library.

This package uses none of Python's Avro libraries, for two reasons. They do not print schemas as Java does. They also
do an unlimited amount of work on a crafted value with huge length fields. The tests compare this package's encoded
bytes with fastavro's.
"""
