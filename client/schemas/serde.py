"""Converts keys and values between Confluent's wire format and JSON. A `Serde` is thread-safe.

`decode` is for callers that do not know whether a record has a schema. It never fails, and limits its requests:

    a registry that is down or refuses    is not called for PAUSE_S
    an unknown id                         is not requested again for PAUSE_S
    a source with many unknown ids        gets one request per second; numbers and hashes look like ids

`read` is for callers that expect a schema. It raises the cause.
"""

from __future__ import annotations

import json
import math
import time
from collections.abc import Callable, Hashable
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec

from client.errors import ClientError
from client.schemas.cache import Cache
from client.schemas.errors import InvalidJsonError, RegistryRefusedError, SerializationError, UnusableSchemaError
from client.schemas.wire import HEAD_BYTES, framed, schema_id_in

if TYPE_CHECKING:
    from client.schemas.registry import Registry
    from schemas import Schema

PAUSE_S: Final = 30.0
MISSES_FREE: Final = 20
"""The burst of unknown ids that a source may have. It regains one every MISS_S."""
MISS_S: Final = 1.0
REMEMBERED_MAX: Final = 1000


class _Fraction(Decimal):
    def __repr__(self) -> str:
        return str(self)  # Errors show it as the user wrote it.


_PLAIN: Final = msgspec.json.Decoder()
_EXACT: Final = msgspec.json.Decoder(float_hook=_Fraction)


class Decoded(NamedTuple):
    value: Any
    """As `json.loads` would return it."""
    schema_id: int
    schema_type: str

    @property
    def json(self) -> bytes:
        try:
            return msgspec.json.encode(self.value)
        except UnicodeError:
            return json.dumps(self.value).encode()  # It can escape half of a surrogate pair.


class Serde:
    def __init__(
        self,
        registry: Registry,
        warn: Callable[[ClientError], None] = lambda error: None,
        clock: Callable[[], float] = time.monotonic,
        *,
        avro_json: bool = False,
    ) -> None:
        """`decode` calls `warn` with the cause if the registry cannot be used.

        With `avro_json`, values of Avro are in Avro's JSON encoding, in which a union names its branch."""
        self._avro_json = avro_json
        self.registry = registry
        self._warn = warn
        self._clock = clock
        self._down_until = -math.inf
        self._unknown_until: Cache[int, float] = Cache(REMEMBERED_MAX)
        self._misses_paid: Cache[Hashable, float] = Cache(REMEMBERED_MAX)
        """For each source, the time at which it will have regained all its free misses."""

    def decode(self, data: bytes | None, source: Hashable = None) -> Decoded | None:
        """Returns None if the data's schema is unavailable, or the data does not match it.

        `source` names one kind of data, such as a topic's keys, so that odd keys do not stop values from being decoded.
        """
        schema_id = schema_id_in(data)
        schema = None if schema_id is None else self._schema(schema_id, source)
        if data is None or schema_id is None or schema is None:
            return None
        try:
            return self._decode_payload(data, schema_id, schema)
        except SerializationError:
            return None

    def read(self, data: bytes) -> Decoded:
        """Raises SerializationError, or the errors of the registry."""
        schema_id = schema_id_in(data)
        if schema_id is None:
            raise SerializationError("it does not begin with a zero byte and a schema's id")
        return self._decode_payload(data, schema_id, self.registry.schema(schema_id))

    def encode(self, value: Any, schema_id: int, message: str | None = None) -> bytes:
        """`message` names a Protobuf message; the default is the first. Raises SerializationError or a registry
        error."""
        from schemas import InvalidValueError

        try:
            return framed(schema_id, self.registry.schema(schema_id).encode(value, message, avro_json=self._avro_json))
        except InvalidValueError as error:
            raise SerializationError(str(error)) from None

    def encode_json(self, text: bytes, schema_id: int, message: str | None = None) -> bytes:
        """Like `encode`, for JSON text. Avro decimals keep all their digits."""
        is_avro = self.registry.schema(schema_id).schema_type == "AVRO"
        return self.encode(value_of(text, is_exact=is_avro), schema_id, message)

    def _decode_payload(self, data: bytes, schema_id: int, schema: Schema) -> Decoded:
        from schemas import InvalidValueError

        try:
            return Decoded(schema.decode(data[HEAD_BYTES:], avro_json=self._avro_json), schema_id, schema.schema_type)
        except InvalidValueError as error:
            raise SerializationError(f"it does not fit schema {schema_id}: {error}") from None

    def _schema(self, schema_id: int, source: Hashable) -> Schema | None:
        schema = self.registry.cached(schema_id)
        if schema is not None:
            return schema
        now = self._clock()
        paid = max(self._misses_paid.get(source) or now, now)
        until = max(self._down_until, self._unknown_until.get(schema_id) or now, paid - (MISSES_FREE - 1) * MISS_S)
        if now < until:
            return None
        try:
            return self.registry.schema(schema_id)
        except ClientError as error:
            is_unknown = isinstance(error, RegistryRefusedError) and error.status == 404
            if is_unknown or isinstance(error, UnusableSchemaError):
                self._unknown_until.put(schema_id, now + PAUSE_S)
                self._misses_paid.put(source, paid + MISS_S)
            else:
                self._down_until = self._clock() + PAUSE_S
            if not is_unknown:
                self._warn(
                    UnusableSchemaError(f"Schema {schema_id}: {error}")
                    if isinstance(error, UnusableSchemaError)
                    else error
                )
            return None


def value_of(text: bytes, *, is_exact: bool = False) -> Any:
    """Reads JSON. With `is_exact`, fractions are Decimal. Raises InvalidJsonError."""
    try:
        return (_EXACT if is_exact else _PLAIN).decode(text)
    except (msgspec.DecodeError, UnicodeError, RecursionError, ArithmeticError) as error:
        raise InvalidJsonError(f"it is not JSON in UTF-8 ({error})") from None
