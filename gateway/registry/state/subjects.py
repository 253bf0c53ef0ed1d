"""Parses and checks the names of subjects and schema contexts.

`:.team:orders` is the subject `orders` in the context `.team`. A plain name is in the default context, `.`.

A *scope* is anything that can have settings: a subject, a whole context (`:.team:`), or the default context (the empty
string).
"""

from __future__ import annotations

import re
from typing import Final

from gateway.http.api import ApiError
from gateway.registry.state.errors import INVALID_SUBJECT

DEFAULT_CONTEXT: Final = "."
ALL_CONTEXTS: Final = ":*:"
ABOVE_CONTEXTS: Final = ":.__GLOBAL:"
"""The special context name for global settings, which apply in every schema context."""
NAME_CHARACTERS_MAX: Final = 4096
_RESERVED: Final = ("__GLOBAL", "__EMPTY")
_CONTROL: Final = re.compile("[\x00-\x1f\x7f-\x9f]")


def split(subject: str) -> tuple[str, str]:
    """Splits a subject into its context and its name within that context."""
    if not subject.startswith(":."):
        return DEFAULT_CONTEXT, subject
    context, _, name = subject[1:].partition(":")
    return context, name


def context_of(subject: str) -> str:
    return split(subject)[0]


def joined(context: str, name: str = "") -> str:
    return name if context == DEFAULT_CONTEXT else f":{context}:{name}"


def within(context: str, subject: str) -> str:
    """Returns a subject's canonical name. If `subject` has no context prefix, the prefix for `context` is added."""
    if subject.startswith(ALL_CONTEXTS):
        return subject
    return joined(*split(subject)) if subject.startswith(":.") else joined(context, subject)


def context_named(text: str) -> str:
    """Parses the name of a schema context from a URL path, where it may be written as `team`, `.team` or `:.team:`."""
    name = text.removeprefix(":").removesuffix(":")
    if ":" in name:
        raise ApiError(400, f"Context name '{name}' cannot contain a colon")
    return name if name.startswith(".") else f".{name}"


def scopes_of(scope: str) -> list[str]:
    """Returns the levels whose settings apply to the subject or context `scope`, from narrowest to widest.

    The first one is `scope` itself.
    """
    return list(dict.fromkeys((scope, joined(context_of(scope)), ABOVE_CONTEXTS)))


def check_scope(scope: str) -> None:
    """Raises ApiError if a subject or context name is too long, has a control character, or is reserved."""
    if len(scope) > NAME_CHARACTERS_MAX:
        raise ApiError(INVALID_SUBJECT, f"The name of a subject can have {NAME_CHARACTERS_MAX} characters")
    if _CONTROL.search(scope):
        raise _invalid(scope, "it has a control character")
    if split(scope)[1] in _RESERVED or scope.startswith(ALL_CONTEXTS):
        raise _invalid(scope, "the name is reserved")


def check_subject(subject: str) -> None:
    """Raises ApiError if schemas cannot be registered under this subject name."""
    check_scope(subject)
    if subject.startswith(ABOVE_CONTEXTS) or not split(subject)[1]:
        raise _invalid(subject, "it stands for a whole context")


def _invalid(subject: str, why: str) -> ApiError:
    return ApiError(INVALID_SUBJECT, f"The specified subject {subject!r} is not valid: {why}")
