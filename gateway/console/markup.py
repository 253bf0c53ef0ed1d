"""Renders untrusted text as escaped HTML. Pure."""

from __future__ import annotations

import re
from typing import Final

from markupsafe import Markup
from markupsafe import escape as as_html

from common.escaping import escape

COLOURED_MAX: Final = 100_000
"""Longer JSON stays plain, because a browser would take seconds for its elements."""
_OVERRIDES: Final = re.compile("[\u202a-\u202e\u2066-\u2069]")
_TOKEN: Final = re.compile(r'("(?:[^"\\]|\\.)*+"?)(\s*+:)?|(-?\d[\d.eE+-]*+|true|false|null)')


def visible(text: object) -> str:
    """Escapes control characters, including those that change the text direction."""
    return _OVERRIDES.sub(lambda found: f"\\u{ord(found[0]):04x}", escape(str(text)))


def sentence(text: object) -> Markup:
    """Renders the backticked commands of a message as code."""
    parts = visible(text).split("`")
    if len(parts) % 2 == 0:
        return as_html("`".join(parts))
    return Markup().join(Markup("<code>%s</code>") % part if place % 2 else part for place, part in enumerate(parts))


def coloured(text: str) -> Markup:
    """Highlights JSON, which may be truncated. Other text is unchanged."""
    if text[:1] not in ("{", "[") or len(text) > COLOURED_MAX:
        return as_html(text)
    pieces, at = [], 0
    for found in _TOKEN.finditer(text):
        string, colon, other = found.groups()
        kind = "k" if colon else "s" if string else "v"
        pieces.append(f'{as_html(text[at : found.start()])}<i class="{kind}">{as_html(string or other)}</i>')
        at = found.end(1 if string else 3)
    return Markup("".join(pieces)) + text[at:]
