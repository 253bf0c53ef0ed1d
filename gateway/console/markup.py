"""Renders untrusted text as escaped HTML. Pure."""

from __future__ import annotations

import re
from typing import Final

from markupsafe import Markup
from markupsafe import escape as as_html

from common.escaping import escape

COLOURED_MAX: Final = 100_000
"""The maximum length of JSON text that gets syntax highlighting.

A browser would take seconds to render longer highlighted text.
"""
FOLDS_MAX: Final = 2000
FOLD_DEPTH_MAX: Final = 32
_OVERRIDES: Final = re.compile("[\u202a-\u202e\u2066-\u2069]")
_COMMAND_LINE: Final = re.compile(r":\n  +([^\n`]+)\Z")
_TOKEN: Final = re.compile(r'("(?:[^"\\]|\\.)*+"?)(\s*+:)?|(-?\d[\d.eE+-]*+|true|false|null)')


def visible(text: object) -> str:
    """Escapes control characters, including those that change the text direction."""
    return _OVERRIDES.sub(lambda found: f"\\u{ord(found[0]):04x}", escape(str(text)))


def sentence(text: object) -> Markup:
    """Converts a text for the user to HTML.

    Anything between backticks becomes a <code> element, and so does a command that follows on its own, indented line.
    """
    parts = visible(_COMMAND_LINE.sub(r": `\1`", str(text))).split("`")
    if len(parts) % 2 == 0:
        return as_html("`".join(parts))
    return Markup().join(Markup("<code>%s</code>") % part if place % 2 else part for place, part in enumerate(parts))


def coloured(text: str) -> Markup:
    """Returns JSON text as HTML with syntax highlighting. The JSON may be truncated. Other text is not highlighted."""
    if text[:1] not in ("{", "[") or len(text) > COLOURED_MAX:
        return as_html(text)
    pieces, at = [], 0
    for found in _TOKEN.finditer(text):
        string, colon, other = found.groups()
        kind = "k" if colon else "s" if string else "v"
        pieces.append(f'{as_html(text[at : found.start()])}<i class="{kind}">{as_html(string or other)}</i>')
        at = found.end(1 if string else 3)
    return Markup("".join(pieces)) + text[at:]


def foldable(text: str, folded_field: str | None = None) -> Markup:
    """Returns JSON as highlighted HTML in which the user can collapse nested objects and arrays.

    `text` must be indented by two spaces.

    The markup adds no text, so copying from the page gives the original JSON. `folded_field` names a top-level field
    that is initially folded.
    """
    lines, folds = [], 0
    has_fold: list[bool] = []
    for plain, line in zip(text.split("\n"), str(coloured(text)).split("\n"), strict=True):
        html = line
        if plain.endswith(("{", "[")):
            has_fold.append(0 < len(has_fold) <= FOLD_DEPTH_MAX and folds < FOLDS_MAX)
            if has_fold[-1]:
                folds += 1
                state = "false" if folded_field and plain.startswith(f'  "{folded_field}":') else "true"
                html += (
                    f'<button type="button" class="fold" aria-label="Contents" aria-expanded="{state}"></button><span>'
                )
        elif (rest := line.lstrip()).startswith(("}", "]")) and has_fold.pop():
            html = f"{line.removesuffix(rest)}</span>{rest}"
        lines.append(html)
    return Markup("\n".join(lines))
