"""The exceptions of the `schemas` package. Each error message is one sentence, written for the user."""

from __future__ import annotations

import reprlib
from decimal import Decimal

_SHOWN_CHARACTERS = 100


class _ShortRepr(reprlib.Repr):
    def repr_Decimal(self, number: Decimal, level: int) -> str:  # reprlib finds it by this name.
        return str(number)[:_SHOWN_CHARACTERS]


_SHORT = _ShortRepr()
_SHORT.maxstring = _SHORT.maxother = _SHOWN_CHARACTERS
_SHORT.maxlevel = 2


class InvalidSchemaError(ValueError):
    """Raised when a schema's text is invalid in its language, or exceeds a limit."""


class MissingReferenceError(InvalidSchemaError):
    """Raised when a schema uses a type or a file that none of its references provides."""

    def __init__(self, sentence: str, name: str) -> None:
        super().__init__(sentence)
        self.name = name


class InvalidValueError(ValueError):
    """Raised when a value or its encoded bytes do not match the schema, or exceed a limit."""


class NotJsonError(InvalidValueError):
    """Raised if a key or value that is given as text is not valid JSON."""

    def __init__(self, cause: str) -> None:
        super().__init__(f"The value is not JSON: {cause}.")
        self.cause = cause


class MismatchError(Exception):
    """Raised when part of a value does not match its schema.

    The code for a union type catches this error, and tries the union's next branch. An error that reaches the top of
    the value is converted to an InvalidValueError.

    On the way up, each level adds its field name or index to the error's path. The message is built only at the end. So
    nothing has to track the path while a valid value is encoded.
    """

    def __init__(self, cause: str, *value: object) -> None:
        self._cause = cause
        self._value = value
        self.steps: list[str | int] = []

    def at(self, step: str | int) -> MismatchError:
        self.steps.append(step)
        return self

    def __str__(self) -> str:
        path = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in reversed(self.steps))
        subject = f"The field {shown(path.removeprefix('.'))}" if path else "The value"
        if not self._value:
            return f"{subject} {self._cause}."
        return f"{subject} {'has' if path else 'is'} {shown(self._value[0])}, which {self._cause}."


def describe_conflict(name: str) -> str:
    return (
        f"The schema and its references define {shown(name)} in different ways: "
        "register versions of them that all refer to the same version of it."
    )


def shown(value: object) -> str:
    """Formats user input for an error message: shortened, quoted, and without control characters."""
    if value is None or isinstance(value, bool):
        return {None: "null", True: "true", False: "false"}[value]
    if isinstance(value, int) and value.bit_length() > 256:
        return "a number of more than 75 digits"
    return _SHORT.repr(float(value) if isinstance(value, float) else value)
