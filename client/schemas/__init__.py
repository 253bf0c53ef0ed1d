"""A blocking client for any Schema Registry that has Confluent's API. The package also encodes and decodes records in
Confluent's wire format. Start reading at `registry.py`.

`registry.Registry` calls the registry. `serde.Serde` turns records into JSON and back. `access.access_of` reads
credentials and certificates from properties. This `__init__` imports none of these modules, because most commands do
not need them.
"""
