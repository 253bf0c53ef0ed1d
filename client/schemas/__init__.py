"""A blocking client of any Schema Registry with Confluent's API, and Confluent's wire format for records. Start reading
at `registry.py`.

`registry.Registry` calls the registry. `serde.Serde` turns records into JSON and back. `access.access_of` reads
credentials and certificates from properties. This `__init__` imports none of these modules, because most commands do
not need them.
"""
