"""Parses, prints and compares Avro schemas, and encodes and decodes their values. Start with `schema.py`.

Apache Avro's Java library defines the canonical form and compatibility, because Confluent's registry uses it. No Python
library prints schemas as Java does, or limits the work that the lengths in a crafted value can cause. So this package
uses no Avro library; the tests compare its bytes with those of fastavro.
"""
