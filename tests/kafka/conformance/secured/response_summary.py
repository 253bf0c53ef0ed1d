"""Summarizes a response in a word for the table."""

from __future__ import annotations

from typing import Any

from protocol.errors import ErrorCode
from tests.kafka.conformance.client import CLOSED, NO_ANSWER
from tests.kafka.conformance.inventory import codes

SERVED = "served"
"""The same response as a super user gets."""
LESS = "told less"
"""No error, but less information than a super user gets."""


def word(answer: Any, of_super_user: Any, *, is_super: bool = False) -> str:
    """`of_super_user` is None for requests that only nodes send."""
    if answer in (CLOSED, NO_ANSWER):
        return str(answer)
    news = sorted(_codes(answer) - (set() if is_super else _codes(of_super_user)) - {0})
    if news:
        return ", ".join(ErrorCode(code).name for code in news)
    return SERVED if _shape(answer) == _shape(of_super_user) else LESS


def _codes(answer: Any) -> set[int]:
    """For some requests only the error codes are compared."""
    is_bare = isinstance(answer, list) and all(isinstance(each, int) for each in answer)
    return set(answer if is_bare else codes(answer))


def _shape(answer: Any) -> Any:
    """Returns the structure of a response, ignoring its ids and offsets."""
    if isinstance(answer, dict):
        return {name: _shape(each) for name, each in answer.items()}
    if isinstance(answer, list):
        return [_shape(each) for each in answer]
    return answer is None
