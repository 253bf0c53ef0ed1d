"""A blocking client of any Schema Registry with Confluent's interface, and records in Confluent's wire format.

`registry.Registry` asks the registry. `serde.Serde` turns records into JSON and back. `access.access_of` reads logins
and certificates from properties. Nothing is imported here, because most commands need none of it.
"""
