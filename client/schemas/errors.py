"""The failures of a request to a registry, and of data that does not fit its schema."""

from __future__ import annotations

from typing import Final

from client.errors import ClientError

SUBJECT_NOT_FOUND: Final = 40401
VERSION_NOT_FOUND: Final = 40402
REFERENCE_EXISTS: Final = 42206


class RegistryUnavailableError(ClientError):
    """No address of the registry gave an answer of a registry."""


class RegistryRefusedError(ClientError):
    """The registry answered with an error."""

    def __init__(self, status: int, code: int, message: str) -> None:
        super().__init__(message)
        self.status = status
        """The status of HTTP."""
        self.code = code
        """The `error_code` of the answer."""


class UnusableSchemaError(ClientError):
    """A schema cannot be parsed."""


class SerializationError(ClientError):
    """A value or a record does not fit its schema."""


class InvalidJsonError(SerializationError):
    """The text of a value is not JSON."""
