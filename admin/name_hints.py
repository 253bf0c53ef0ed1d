"""Explains a filter for names that matches nothing, if it looks like a regular expression or a list.

Such a filter cannot be refused beforehand, because groups, users and client ids may contain any character.
"""

from __future__ import annotations

import re
from typing import Final

_REGEX_SYNTAX: Final = re.compile(r"^\^|\$$|\.[+?]|[|\\(){}]|\][+*]")


def describe_misreading(text: str) -> str | None:
    """Returns a sentence without a final period, or None if the filter was probably understood as it was meant."""
    if _REGEX_SYNTAX.search(text):
        return f"'{text}' looks like a regular expression, but a filter is a name or a pattern such as 'shop*'"
    if ".*" in text:
        return (
            f"'{text}' is a pattern, in which a dot matches only a dot. "
            f"If you meant a regular expression, write '{text.replace('.*', '*')}'"
        )
    if "," in text and "=" not in text:  # The name in a certificate has commas, as in CN=ann,O=shop.
        return f"'{text}' is read as one name, and not as a list. Give each name separately"
    return None
