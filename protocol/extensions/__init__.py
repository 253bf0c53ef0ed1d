"""Everything that Barnabas sends or stores beyond Apache Kafka's formats.

Start with `tags.py` (private tagged fields), `node_status.py` (private DescribeConfigs keys) and `files.py`.
docs/reference/extensions.md has a row for each tag, key and file name in this package, with what Apache Kafka does with
it; a test compares the two. Released names and bytes never change.
"""
