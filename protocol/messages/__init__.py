"""The definitions of Kafka's messages, with one file for each API.

They contain no logic: `protocol.schema`, which is the place to start reading, derives the codecs from them.
"""
