"""Everything that Barnabas sends or stores beyond Apache Kafka's formats.

Start with `tags.py` (private tagged fields), `node_status.py` (private DescribeConfigs keys) and `files.py`.
README.md has a row for each tag, key and file name in this package, with what Apache Kafka does with it.
A test compares the two. Released names and bytes never change.
"""
