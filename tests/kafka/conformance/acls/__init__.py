"""Compares authorization with Apache Kafka's StandardAuthorizer.

There is no authentication here: users are identified by their source address, and 127.0.0.1 is the administrator.
"""
