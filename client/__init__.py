"""A client for any Kafka cluster (Apache Kafka 2.8 or later, or Barnabas), used by the commands and the gateway.

It depends on `protocol` only. Its connections are blocking, because a typical command does one thing and exits, in less
time than it would take to import an event loop. Start at `client.py`.
"""
