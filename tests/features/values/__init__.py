"""One table of cases for all tools that read or write records, on one node.

`formats.py` has the kinds of keys and values, `topics.py` the kinds of topics, and `tools.py` the tools.
confluent-kafka's serializers and its consumer are the oracle.
Each cell agrees with them, warns, or refuses with the cause.
"""
