r"""Decodes JSON's escapes for display and search, since many producers write `Kraków` as `Krak\u00f3w`. Does no I/O."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Final

DEPTH_MAX: Final = 5
"""JSON can be nested inside a JSON string. Escapes are resolved for at most this many levels of such nesting."""
_UNICODE: Final = r"u(?:[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}|[0-9a-fA-F]{4})"
_ESCAPE: Final = re.compile(rf'(\\(?:{_UNICODE}|["\\/bfnrt]))'.encode())
_KEPT_ESCAPE: Final = re.compile(rb"\\(?:[^u/]|u00(?:[01]|22|5[cC]))")
_STRING: Final = re.compile(rb'"[^"\\]*+(?>(?:\\.[^"\\]*+)*)"?', re.DOTALL)
_JSON_START: Final = re.compile(rb'(?:\xef\xbb\xbf)?\s*[{\["]')
_SHORT_ESCAPES: Final = dict(zip('"\\/\b\f\n\r\t', '"\\/bfnrt', strict=True))


def readable_json(data: bytes, depth: int = DEPTH_MAX) -> bytes:
    """Replaces unnecessary escapes in JSON with the characters that they stand for.

    The JSON may be truncated. Data that is not JSON is returned unchanged.

    Quotes, backslashes and invisible characters stay escaped, so the result is still JSON.
    """
    if b"\\" not in data or not _JSON_START.match(data):
        return data
    parts = _ESCAPE.split(data)
    parts[1::2] = map(_decode_if_visible, parts[1::2])
    data = b"".join(parts)
    if depth > 1 and (b"\\\\u" in data or b"\\\\/" in data):
        return _STRING.sub(lambda found: _readable_nested(found[0], depth - 1), data)
    return data


def unescaped_forms(values: Sequence[bytes]) -> Iterator[bytes]:
    """Yields the text of `values` with JSON escapes decoded, so that a search for `é` also finds its escaped form.

    The `values` are first joined into one text, separated by zero bytes. This function yields several forms of that
    text. A JSON string can itself contain JSON, so escapes can be nested. The first form has one level of escapes
    decoded, the second has two levels decoded, and so on.

    A search must also find the text as `readable_json` displays it, with only some of the escapes decoded. This
    displayed form is yielded last, if it may differ from the other forms.
    """
    joined = b"\0".join(values)
    form = joined
    for _ in range(DEPTH_MAX):
        parts = _ESCAPE.split(form)
        if len(parts) == 1:
            break
        parts[1::2] = map(_decode, parts[1::2])
        form = b"".join(parts)
        yield form
    # With only needless escapes, or with none of them, the readable form is not a new one.
    if _KEPT_ESCAPE.search(joined) and (b"\\u" in joined or b"\\/" in joined):
        yield b"\0".join(map(readable_json, values))


def escape_pattern(text: str | None = None) -> re.Pattern[bytes]:
    """Returns a regex for the JSON escapes that could encode any character of `text`.

    The case of the characters is ignored: for `é`, the regex matches the escapes of both `é` and `É`. If `text` is
    None, the regex matches all escapes.
    """
    if text is None:
        return _ESCAPE
    characters = set(text + text.lower() + text.upper() + text.casefold())
    if "\N{GREEK CAPITAL LETTER SIGMA}" in characters:
        characters.add("\N{GREEK SMALL LETTER FINAL SIGMA}")
    # An escaped backslash can begin any escape of the next level. Of a surrogate pair, the first half is enough.
    codes = sorted({each.encode("utf-16-be", "surrogatepass")[:2].hex() for each in characters | {"\\"}})
    short = "".join(f"|{re.escape(letter)}" for each, letter in _SHORT_ESCAPES.items() if each in characters)
    return re.compile(rf"\\(?:u(?i:{'|'.join(codes)}){short})".encode())


def _readable_nested(string: bytes, depth: int) -> bytes:
    try:
        inner = json.loads(string).encode()
        json.loads(inner)
    except ValueError, RecursionError:
        return string
    # `dumps` escapes all characters beyond ASCII again, and the outer call leaves only the invisible ones escaped.
    return readable_json(json.dumps(readable_json(inner, depth).decode()).encode(), 1)


@lru_cache(maxsize=8192)
def _decode(escape: bytes) -> bytes:
    character: str = json.loads(b'"%s"' % escape)
    return escape if "\ud800" <= character <= "\udfff" else character.encode()


@lru_cache(maxsize=8192)
def _decode_if_visible(escape: bytes) -> bytes:
    decoded = _decode(escape)
    return decoded if decoded not in (b'"', b"\\") and decoded.decode().isprintable() else escape
