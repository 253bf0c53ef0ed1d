"""A client for any Kafka cluster (Apache Kafka 2.8 or later, or Barnabas), used by the commands and the gateway.

It depends only on the `protocol` package. Its connections are blocking, because a typical command finishes in less time
than importing an event loop would take. Start at `client.py`.
"""
