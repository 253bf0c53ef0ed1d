"""`sasl.kerberos.principal.to.local.rules`: from a Kerberos principal to a user name.

    DEFAULT                                      alice@REALM and alice/host@REALM are alice, in this node's realm only
    RULE:[1:$1@$0](.*@OTHER)s/@.*//L             by the number of parts: a format, a pattern and a replacement

The first matching rule applies. Counterpart: KerberosShortNamer, KerberosRule.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from client.credentials.errors import CredentialsError

RULES: Final = "sasl.kerberos.principal.to.local.rules"

_RULE: Final = re.compile(
    r"DEFAULT|RULE:\[(?P<parts>[12]):(?P<text>[^\]]*)](\((?P<match>[^)]*)\))?"
    r"(s/(?P<from>[^/]*)/(?P<to>[^/]*)/(?P<all>g)?)?/?(?P<case>[LU])?"
)
_PRINCIPAL: Final = re.compile(r"([^/@]*)(?:/([^/@]*))?@([^/@]*)")


class NoMatchingRuleError(Exception):
    """No rule maps the principal to a user name."""


class _Rule(NamedTuple):
    parts: int
    text: str
    match: re.Pattern[str] | None
    replaced: re.Pattern[str] | None
    replacement: str
    replaced_max: int
    change_case: Callable[[str], str]


class KerberosNames:
    def __init__(self, rules: Sequence[str], realm: str) -> None:
        """`realm` is the node's default realm. Raises CredentialsError."""
        self._realm = realm
        self._rules = [_parse_rule(rule) for rule in rules]

    def name_of(self, principal: str) -> str:
        """Raises NoMatchingRuleError."""
        found = _PRINCIPAL.fullmatch(principal)
        if found is None:
            raise NoMatchingRuleError(f"{principal} is not a Kerberos principal with a realm")
        parts = [found[3], found[1], *([] if found[2] is None else [found[2]])]
        for rule in self._rules:
            name = (parts[1] if found[3] == self._realm else None) if rule is None else _apply_rule(rule, parts)
            if name is None:
                continue
            if re.search("[/@]", name) or not name:
                raise NoMatchingRuleError(f"{RULES} make {name!r} of {principal}, which is not a valid user name")
            return name if rule is None else rule.change_case(name)
        raise NoMatchingRuleError(f"no rule of {RULES} matches {principal}")


def _parse_rule(text: str) -> _Rule | None:
    """Returns None for DEFAULT."""
    found = _RULE.fullmatch(text)
    if found is None:
        raise CredentialsError(f"{RULES}: {text} is not a valid rule")
    if found["parts"] is None:
        return None
    try:
        return _Rule(
            int(found["parts"]),
            found["text"],
            None if found["match"] is None else re.compile(found["match"]),
            None if found["from"] is None else re.compile(found["from"]),
            re.sub(r"\$(\d)", r"\\g<\1>", (found["to"] or "").replace("\\", r"\\")),
            0 if found["all"] else 1,
            {"L": str.lower, "U": str.upper}.get(found["case"], str),
        )
    except re.error as error:
        raise CredentialsError(f"{RULES}: {text} has an invalid pattern: {error}") from None


def _apply_rule(rule: _Rule, parts: Sequence[str]) -> str | None:
    if rule.parts != len(parts) - 1:
        return None
    text = re.sub(r"\$(\d)", lambda found: parts[int(found[1])] if int(found[1]) < len(parts) else "", rule.text)
    if rule.match is not None and not rule.match.fullmatch(text):
        return None
    return text if rule.replaced is None else rule.replaced.sub(rule.replacement, text, count=rule.replaced_max)
