"""The media types that the registry accepts and returns."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from gateway.http.api import ApiError, Request
from gateway.http.media import media_type, not_acceptable, parse_accept

GIVEN: Final = ("application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json")
_UNNAMED: Final = ("", "application/x-www-form-urlencoded", "text/plain")
"""The non-JSON content types for which a request body is parsed as JSON anyway.

`curl -d` and JavaScript's `fetch` send these types if the user sets none. This registry is more tolerant here than
Confluent's, which rejects form encoding and text/plain.
"""
_TAKEN: Final = frozenset((*GIVEN, "application/octet-stream", *_UNNAMED))


def content_type(request: Request) -> str:
    return _given(request.header("accept")) or GIVEN[0]


def check_media(request: Request) -> None:
    """Raises ApiError if a request's Content-Type or Accept header is not supported."""
    if request.method in ("POST", "PUT") and media_type(request.header("content-type")) not in _TAKEN:
        raise ApiError(415, "HTTP 415 Unsupported Media Type")
    if _given(request.header("accept")) is None:
        raise not_acceptable()


@lru_cache(16)
def _given(accept: str) -> str | None:
    for wanted in parse_accept(accept):
        if wanted in GIVEN:
            return wanted
        if wanted == "application/*" or wanted.startswith("*/"):
            return GIVEN[0]
    return None
