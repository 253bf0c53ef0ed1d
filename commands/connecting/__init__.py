"""Builds Kafka clients, our own or librdkafka's, from the options and property files of a command.

Start with `target.py`, which decides what cluster to connect to, and `connection.py`, which opens the client.
"""
