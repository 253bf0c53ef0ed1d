"""A blocking client of any Schema Registry with Confluent's API, and Confluent's wire format for records. Start reading
at `registry.py`.

`registry.Registry` calls the registry. `serde.Serde` turns records into JSON and back. `access.access_of` reads
credentials and certificates from properties. Nothing is imported here, because most commands need none of it.
"""
