"""Everything that Barnabas sends or stores beyond Apache Kafka's formats.

docs/reference/extensions.md has a row for each tag, key and file name in this package, with what Apache Kafka does with
it; a test compares the two. Released names and bytes never change.
"""
