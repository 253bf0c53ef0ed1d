"""Encodes and decodes keys and values with schemas, on behalf of the test process. The test process cannot import the
`schemas` package itself.

A conversion blocks on requests to the node's schema registry, so it runs on a thread. No schemas are cached, because
schema ids are reused after the test broker is reset.
"""

from __future__ import annotations

from barnabas.test_node.errors import ConversionError
from barnabas.testing.messages import Decode, Encode
from client.errors import ClientError
from client.schemas.languages import language_of
from client.schemas.registry import AVRO, Definition, Registry
from client.schemas.serde import Serde, Target
from client.schemas.wire import Source, schema_id_in


def convert(request: Decode | Encode) -> bytes:
    """Runs a `Decode` or `Encode` request. Returns JSON for `Decode`, and the serialized key or value for `Encode`."""
    with Registry(request.registry_url) as registry:
        try:
            if isinstance(request, Decode):
                return _decode(Serde(registry), request)
            return Serde(registry).encode(request.json, _target(registry, request))
        except ClientError as error:
            raise ConversionError(f"this cannot be {type(request).__name__.lower()}d: {error}") from None


def _decode(serde: Serde, request: Decode) -> bytes:
    if request.topic is not None:
        return serde.read(request.data, Source(request.topic, request.part), request.headers).json
    try:
        return serde.read(request.data).json
    except ClientError as error:
        if schema_id_in(request.data) is not None:
            raise
        raise ClientError(f"{error}. If a header has the id, pass the whole record: decode(record)") from None


def _target(registry: Registry, request: Encode) -> Target:
    if request.schema is None:
        version = registry.version(request.subject)
        return Target(version.id, version.subject, request.message)
    schema_id = registry.register(request.subject, Definition(request.schema, language_of(request.schema) or AVRO))
    return Target(schema_id, request.subject, request.message)
