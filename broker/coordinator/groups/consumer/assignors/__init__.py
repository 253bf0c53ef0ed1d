"""The server-side assignors of consumer groups, all in `assignors.py`.

A new assignor is a class here. `tests/kafka/oracle/groups` compares the assignors with Apache Kafka's.
"""
