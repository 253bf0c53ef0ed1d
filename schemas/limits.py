"""Size and complexity limits for schemas and values, and the helpers that enforce the limits.

The limits cover Avro, JSON Schema and Protobuf. The main limits are documented in docs/reference/schemas.md.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from contextlib import contextmanager
from typing import Any

from schemas.errors import MismatchError, shown

# A schema is one record of `_schemas`, and Kafka's default for a record is half of this.
MAX_SCHEMA_CHARACTERS = 2 * 1024 * 1024
# Levels of JSON, or of braces in Protobuf. A walk may take four frames per level within Python's 1,000.
MAX_DEPTH = 200
# Objects and arrays in the JSON of a schema; each takes some hundred bytes of memory.
MAX_CONTAINERS = 50_000
# Named types of Avro, messages and enums of Protobuf, targets of `$ref`.
MAX_DEFINITIONS = 5_000
# With its namespace or package. Each use of a name may repeat all of it.
MAX_NAME_CHARACTERS = 500
# Including indirect references.
MAX_REFERENCES = 1_000
MAX_COMPARISON_STEPS = 300_000
MAX_INCOMPATIBILITIES = 100
MAX_VALUE_PARTS = 1_000_000
# An object or an array takes more memory than a number, and it may take no bytes at all.
CONTAINER_PARTS = 4
# A long name is one byte or none in the data, but it is repeated in the JSON.
CHARACTERS_PER_PART = 32
_TOO_MANY_PARTS = f"The value has more than the limit of {MAX_VALUE_PARTS:,} parts."

# A recursive function as a generator: it yields each call of its own kind and is sent the result. `finish` runs it.
type Walk[T] = Generator[Any, Any, T]


class LimitExceededError(Exception):
    """A limit was exceeded. `translate_limit_errors` turns this exception into the error that the caller expects."""


class Budget:
    """A limit on the steps of a task whose cost cannot be predicted from the input's size.

    `spend` raises LimitExceededError once the budget is used up.
    """

    __slots__ = ("_left", "_refusal")

    def __init__(self, steps: int, refusal: str) -> None:
        self._left = steps
        self._refusal = refusal

    def spend(self, steps: int = 1) -> None:
        self._left -= steps
        if self._left < 0:
            raise LimitExceededError(self._refusal)


def comparison_budget() -> Budget:
    return Budget(MAX_COMPARISON_STEPS, f"The comparison takes more than the limit of {MAX_COMPARISON_STEPS:,} steps.")


def value_budget() -> Budget:
    return Budget(MAX_VALUE_PARTS, _TOO_MANY_PARTS)


def too_many_parts() -> LimitExceededError:
    return LimitExceededError(_TOO_MANY_PARTS)


def check_depth(depth: int, subject: str) -> None:
    if depth > MAX_DEPTH:
        raise LimitExceededError(f"The {subject} is nested deeper than the limit of {MAX_DEPTH} levels.")


def check_size(characters: int, subject: str) -> None:
    if characters > MAX_SCHEMA_CHARACTERS:
        raise LimitExceededError(f"The {subject} is longer than the limit of {MAX_SCHEMA_CHARACTERS:,} characters.")


def checked_name(name: str) -> str:
    if len(name) > MAX_NAME_CHARACTERS:
        raise LimitExceededError(
            f"The name {shown(name)} is longer than the limit of {MAX_NAME_CHARACTERS} characters."
        )
    return name


def check_definitions(count: int) -> None:
    if count > MAX_DEFINITIONS:
        raise LimitExceededError(f"The schema has more than the limit of {MAX_DEFINITIONS:,} definitions.")


LIMIT_ERRORS = (LimitExceededError, MismatchError, RecursionError)


def describe_limit_error(error: Exception) -> str:
    # Libraries use more frames per level than this package, and the caller may already have used many.
    is_stack = isinstance(error, RecursionError)
    return "The nesting is deeper than the limit of Python's stack." if is_stack else str(error)


@contextmanager
def translate_limit_errors(error: type[Exception]) -> Iterator[None]:
    try:
        yield
    except LIMIT_ERRORS as over:
        raise error(describe_limit_error(over)) from None


def finish[T](walk: Walk[T]) -> T:
    """Runs a recursive computation, and returns its result. Each recursive call is written as a generator (`Walk`).

    This function uses an explicit stack, to avoid Python's recursion limit. Even a schema without deep nesting can
    cause deep recursion, if its definitions refer to each other.
    """
    stack = [walk]
    result: Any = None
    while stack:
        try:
            stack.append(stack[-1].send(result))
            result = None
        except StopIteration as stop:
            stack.pop()
            result = stop.value
    return result  # type: ignore[no-any-return]
