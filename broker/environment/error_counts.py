"""Counts the error codes in a response, at any depth.

As in Apache Kafka, the code NONE (success) is counted too, once per topic, partition or group in the response. This
module generates a counting function for each response class.

The C encoder counts the NONE codes itself while it encodes a response. After that encoder has run, the counting
function is called only if the response has some other code.

Counterpart: AbstractResponse.errorCounts.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import cache
from typing import Any

from protocol.compiler import resolve
from protocol.fields import Array
from protocol.schema import Message
from protocol.tables import ERROR_CODE

ErrorCounts = defaultdict[int, int]
CountErrors = Callable[[Any, ErrorCounts], None]
"""A function `(response, counts)` that counts the error codes in `response`, and adds the numbers to `counts`."""


@cache
def error_counting(response_class: type[Message]) -> CountErrors:
    lines = ["def count(response, counts):", *_lines(response_class, "response", 1), " pass"]
    namespace: dict[str, CountErrors] = {}
    exec("\n".join(lines), namespace)
    return namespace["count"]


def _lines(message_class: type[Message], variable: str, depth: int) -> Iterator[str]:
    indent = " " * depth
    for name, field, _, element in resolve(message_class):
        if name == ERROR_CODE:
            yield f"{indent}counts[{variable}.{ERROR_CODE}] += 1"
        elif element is not None and isinstance(field, Array):
            inner = list(_lines(element, f"each{depth}", depth + 1))
            if inner:
                yield f"{indent}for each{depth} in {variable}.{name} or ():"
                yield from inner
