"""Avro. Apache Avro's Java library defines the canonical form and compatibility, because Confluent's registry uses it.

No Python library prints as Java does, and none bounds the work that the lengths in a value cause. So this folder uses
none; the tests compare its bytes with those of fastavro.
"""
