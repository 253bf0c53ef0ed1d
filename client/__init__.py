"""A client for any Kafka cluster (Apache Kafka 2.8 or later, or Barnabas), used by the commands and the gateway.

It depends on `protocol` only. Its connections block, because a command does one thing and exits, and finishes in less
time than importing an event loop takes. Start at `client.py`.
"""
