"""Decodes keys and values that may or may not have a schema, for `consume`, `sql` and the console."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from typing import TYPE_CHECKING

from client.errors import ClientError
from client.schemas.errors import SerializationError, UnknownSchemaError
from client.schemas.wire import MAGIC, Headers, Source, names_schema

if TYPE_CHECKING:
    from client.schemas.serde import Decoded, Serde


class LenientDecoder:
    """It returns the cause of a failure instead of raising it, and needs no registry until data names a schema."""

    def __init__(self, open_serde: Callable[[], Serde]) -> None:
        """`open_serde` is called at most once. It raises ClientError if there is no registry."""
        self._open_serde = open_serde

    def decode(self, data: bytes | None, source: Source, headers: Headers) -> Decoded | SerializationError | None:
        """Returns None if the data names no schema."""
        if data is None or not (headers or data[:1] == MAGIC) or not names_schema(data, headers, source.part):
            return None
        try:
            return self.serde.decode_or_explain(data, source, headers)
        except SerializationError as error:
            return error

    @property
    def serde(self) -> Serde:
        """Raises UnknownSchemaError if there is no registry."""
        if isinstance(self._serde_or_cause, str):
            raise UnknownSchemaError(self._serde_or_cause)
        return self._serde_or_cause

    @cached_property
    def _serde_or_cause(self) -> Serde | str:
        try:
            return self._open_serde()
        except ClientError as error:
            return str(error)
