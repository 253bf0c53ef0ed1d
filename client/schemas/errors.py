"""Errors for failed registry requests, and for data that does not match its schema."""

from __future__ import annotations

from typing import Final

from client.errors import ClientError

SUBJECT_NOT_FOUND: Final = 40401
VERSION_NOT_FOUND: Final = 40402
REFERENCE_EXISTS: Final = 42206


class RegistryUnavailableError(ClientError):
    """None of the configured URLs responded like a schema registry."""


class RegistryRefusedError(ClientError):
    """The registry responded with an error."""

    def __init__(self, status: int, code: int, message: str) -> None:
        super().__init__(message)
        self.status = status
        """The HTTP status."""
        self.code = code
        """The `error_code` of the response."""


class UnusableSchemaError(ClientError):
    """A schema cannot be parsed."""


class SerializationError(ClientError):
    """A value or a record does not fit its schema."""


class InvalidJsonError(SerializationError):
    """The text of a value is not JSON."""


class UnknownSchemaError(SerializationError):
    """A key or value refers to a schema that is not available.

    It is also possible that the data has no schema, and only happens to look like Confluent's wire format.
    """


class SchemaLookupError(UnknownSchemaError):
    """It is unknown whether a schema exists, because there is no registry, or it is unreachable or refuses access."""
