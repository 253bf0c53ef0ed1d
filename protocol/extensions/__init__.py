"""Everything that Barnabas sends or stores beyond Apache Kafka's formats.

Start with `tags.py` (private tagged fields), `node_status.py` (private DescribeConfigs keys) and `files.py`. README.md
has a row for each tag, key and file name in this package, and the row says how Apache Kafka treats it. A test checks
that README.md matches the code. Once released, names and byte formats never change.
"""
