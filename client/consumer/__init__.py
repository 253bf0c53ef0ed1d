"""A consumer of a classic group, on top of `reader.py`. Start at `consumer.py`.

The REST proxy uses it instead of the client library (librdkafka). This consumer supports every kind of credentials that
`Client` does, uses little memory, and lets its caller decide when records count as delivered.
"""
