"""`ssl.principal.mapping.rules`: from a certificate's distinguished name to a user name.

    RULE:^CN=(.*?),.*$/$1/L,DEFAULT

The first rule whose pattern matches the whole name applies. Patterns and replacements use Java's syntax, which is
translated to Python's. Counterpart: SslPrincipalMapper (KIP-371).
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final, NamedTuple

DEFAULT: Final = "DEFAULT"

_RULE: Final = r"(DEFAULT)|RULE:((\\.|[^\\/])*)/((\\.|[^\\/])*)/([LU]?).*?|(.*?)"
_SPLITTER: Final = re.compile(rf"\s*({_RULE})\s*(,\s*|$)", re.ASCII)
_PARSER: Final = re.compile(_RULE, re.ASCII)
_REFERENCE: Final = re.compile(r"\\(.)|\$\{(\w+)\}|\$(\d+)", re.ASCII | re.DOTALL)
"""Escapes and group references in a replacement."""


class MappingError(ValueError):
    """The rules are malformed, or none matches a name."""


class _Rule(NamedTuple):
    pattern: re.Pattern[str] | None
    """None stands for DEFAULT, which takes the name as it is."""
    replacement: str = ""
    change_case: Callable[[str], str] = str


class PrincipalMapper:
    def __init__(self, rules: str = DEFAULT) -> None:
        """Raises MappingError."""
        self._text = rules
        texts = [match.group(1) for match in _SPLITTER.finditer(rules.strip())]
        self._rules = [rule for rule in map(_parse_rules, texts) if rule is not None]

    def name_of(self, distinguished_name: str) -> str:
        """Returns the user name. Raises MappingError if no rule matches."""
        for rule in self._rules:
            if rule.pattern is None:
                return distinguished_name
            if rule.pattern.fullmatch(distinguished_name):
                groups = rule.pattern.groups
                name = rule.pattern.sub(
                    lambda match: _expand_replacement(rule.replacement, match, groups),  # noqa: B023
                    distinguished_name,
                )
                return rule.change_case(name)
        raise MappingError(f"no rule of ssl.principal.mapping.rules matches {distinguished_name}")


def _parse_rules(text: str) -> _Rule | None:
    match = _PARSER.match(text)
    if match is None or match.end() != len(text):
        raise MappingError(f"ssl.principal.mapping.rules: {text} is not a valid rule")
    if match.group(1) is not None:
        return _Rule(None)
    if match.group(2) is None:
        return None
    changes: dict[str, Callable[[str], str]] = {"L": str.lower, "U": str.upper, "": str}
    try:
        return _Rule(re.compile(_translate_pattern(match.group(2))), match.group(4), changes[match.group(6)])
    except re.error as error:
        raise MappingError(f"ssl.principal.mapping.rules: {match.group(2)} is not a valid pattern: {error}") from None


def _translate_pattern(pattern: str) -> str:
    """Translates a Java pattern to Python, whose syntax for named groups differs."""
    return re.sub(r"\(\?<(?=[A-Za-z])", "(?P<", pattern)


def _expand_replacement(replacement: str, match: re.Match[str], groups: int) -> str:
    """Expands $1 and ${name} in a replacement. A reference to a group number that does not exist is left unchanged."""
    filled: list[str] = []
    position = 0
    while position < len(replacement):
        found = _REFERENCE.match(replacement, position)
        if found is None:
            filled.append(replacement[position])
            position += 1
            continue
        position = found.end()
        literal, name, digits = found.groups()
        if digits is None:
            filled.append(literal if name is None else match.group(name) or "")
            continue
        number = digits
        while len(number) > 1 and int(number) > groups:
            number = number[:-1]
        rest = digits[len(number) :]
        filled.append(f"${number}{rest}" if int(number) > groups else (match.group(int(number)) or "") + rest)
    return "".join(filled)
