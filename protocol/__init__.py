"""Kafka's formats as Python values: requests and responses, records, metadata and coordinator state.

The package is pure: it uses no clock, socket, file, task or configuration. Start with `schema` (how messages are
declared), `apis` (the list of APIs) and `records` (the log format).
"""
