"""What a visitor was answered, in a word for the table."""

from __future__ import annotations

from typing import Any

from protocol.errors import ErrorCode
from tests.conformance.client import CLOSED, NO_ANSWER
from tests.conformance.inventory import codes

SERVED = "served"
"""As a super user is."""
LESS = "told less"
"""No error, and not all that a super user is told."""


def word(answer: Any, of_super_user: Any, *, is_super: bool = False) -> str:
    """`of_super_user` is None where the request is none for users."""
    if answer in (CLOSED, NO_ANSWER):
        return str(answer)
    news = sorted(_codes(answer) - (set() if is_super else _codes(of_super_user)) - {0})
    if news:
        return ", ".join(ErrorCode(code).name for code in news)
    return SERVED if _shape(answer) == _shape(of_super_user) else LESS


def _codes(answer: Any) -> set[int]:
    """Of some requests only the codes are compared."""
    is_bare = isinstance(answer, list) and all(isinstance(each, int) for each in answer)
    return set(answer if is_bare else codes(answer))


def _shape(answer: Any) -> Any:
    """How much is told, whatever ids and offsets are in it."""
    if isinstance(answer, dict):
        return {name: _shape(each) for name, each in answer.items()}
    if isinstance(answer, list):
        return [_shape(each) for each in answer]
    return answer is None
