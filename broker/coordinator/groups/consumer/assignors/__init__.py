"""The server-side assignors of consumer groups, all in `assignors.py`.

To add an assignor, add a class to that file. `tests/kafka/oracle/groups` compares the assignors with Apache Kafka's.
"""
