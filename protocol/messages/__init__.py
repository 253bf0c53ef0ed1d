"""The definitions of Kafka's messages, with one file for each API.

The definitions contain no logic. Start reading at `protocol.schema`, which derives the codecs from them.
"""
