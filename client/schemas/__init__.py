"""A blocking client of any Schema Registry with Confluent's interface, and records in Confluent's wire format.

`registry.Registry` calls the registry. `serde.Serde` turns records into JSON and back. `access.access_of` reads
credentials and certificates from properties. Nothing is imported here, because most commands need none of it.
"""
