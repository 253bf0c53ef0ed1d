"""Parses the media types in the HTTP headers `Accept` and `Content-Type`."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from gateway.http.api import ApiError

ANY: Final = "*/*"


def media_type(header: str) -> str:
    """Returns the media type of a header value in lower case, without parameters such as `; charset=utf-8`."""
    return header.partition(";")[0].strip().lower()


def parse_accept(header: str) -> list[str]:
    """Returns the media ranges of an `Accept` header, most preferred first. An empty header accepts any type."""
    weights = {ANY if (name := media_type(each)) == "*" else name: _weight(each) for each in header.split(",")}
    weights.pop("", None)
    ranges = sorted((each for each in weights if weights[each] > 0), key=lambda each: (-weights[each], each.count("*")))
    return ranges if weights else [ANY]


def not_acceptable() -> ApiError:
    return ApiError(406, "HTTP 406 Not Acceptable")


def _weight(text: str) -> float:
    for parameter in text.split(";")[1:]:
        name, _, value = parameter.partition("=")
        if name.strip().lower() == "q":
            with suppress(ValueError):
                return float(value)
    return 1.0
