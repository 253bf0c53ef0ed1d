"""TLS and SASL credentials from Kafka's `ssl.*` and `sasl.*` properties, for nodes and commands.

The package reads key stores and JAAS configurations, and builds TLS contexts. It also implements the client side of the
SASL mechanisms. Start with `outgoing.py`, which combines them for an outgoing connection.
"""
