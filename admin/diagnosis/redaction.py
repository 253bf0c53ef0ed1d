"""Redacts secrets from data that leaves the machine, such as a support bundle.

Secret settings are recognized by their keys. In other text, secrets are found by patterns, and by searching for the
values of secret settings. This module errs on the safe side: a setting is redacted unless it is known to be harmless.
"""

from __future__ import annotations

import re
import string
from collections.abc import Iterable, Mapping
from typing import Final

from config.broker_changes import find_broker_key
from config.definition import HIDDEN

SHORTEST: Final = 4
"""Secrets with fewer characters than this are not searched for in text, because they would match everywhere."""
HARMLESS: Final = frozenset(
    {
        "bootstrap.servers",
        "client.id",
        "request.timeout.ms",
        "default.api.timeout.ms",
        "group.id",
        "sasl.mechanism",
        "security.protocol",
    }
)
"""Client settings that are safe to show. They are listed here because they are not among the broker's known
settings."""

_NAMES: Final = (
    "password", "passwd", "passphrase", "pwd", "secret", "credential", "token", "jaas", "salt",
    "api[._-]?key", "private[._-]?key", "access[._-]?key", "stored_?key", "server_?key",
)  # fmt: skip
_SECRET: Final = f"(?:{'|'.join(_NAMES)})"
"""A regex for the words, such as `password`, that mark the name of a setting or option as secret."""
_KEY: Final = "[A-Z0-9 ]*PRIVATE KEY-----"
_IN_KEYS: Final = string.ascii_letters + string.digits + "+/=\\ \r\n\t"
_QUOTED: Final = r"""(?:"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?)"""
_SUSPICIOUS: Final = (
    "pass", "pwd", "secret", "credential", "token", "jaas", "salt", "key", "user_", "bearer", "basic", "eyj", "://",
)  # fmt: skip
"""A quick filter: a line can match one of the regexes for secrets only if it contains one of these substrings.

Most log lines contain none of them, so the slower regexes rarely have to run.
"""
_PATTERNS: Final = (
    # A setting, up to the closing quote or else the end of the line, because passwords may contain spaces.
    (rf"""(?i)({_SECRET}[\w.-]*["']?\s*[=:]\s*)(?:{_QUOTED}|[^\s"'].*)""", rf"\1{HIDDEN}"),
    (rf"(?i)(--?[\w-]*{_SECRET}[\w-]*\s+)\S+", rf"\1{HIDDEN}"),
    # The users of PlainLoginModule.
    (rf"(\buser_[^\s=]+\s*=\s*)(?:{_QUOTED}|\S+)", rf"\1{HIDDEN}"),
    (r"(?i)\b(bearer|basic)\s+[\w.~+/=-]{8,}", rf"\1 {HIDDEN}"),
    (r"\beyJ[\w-]{8,}\.[\w-]+\.[\w-]*", HIDDEN),
    (r"(\w://[^\s/:@]*:)[^\s/@]+@", rf"\1{HIDDEN}@"),
)
"""The regexes that find secrets in a line of text, as (regex, replacement) pairs."""
_PARTS: Final = re.compile(rf"(?i)(?:{_SECRET}[\w.-]*|\buser_[^\s=]+)\s*=\s*({_QUOTED}|[^\s;\"']+)")
"""Matches each secret option in a JAAS configuration. Group 1 is the option's value."""


def is_secret(key: str) -> bool:
    """Whether the value of a setting must not be shown."""
    if key in HARMLESS:
        return False
    known = find_broker_key(key)
    return known is None or known.is_sensitive


class Redactor:
    def __init__(self) -> None:
        self._known: set[str] = set()
        self._patterns = [(re.compile(pattern), replacement) for pattern, replacement in _PATTERNS]
        self.count = 0
        """The number of redactions."""

    def learn(self, properties: Mapping[str, str]) -> None:
        """Remembers the values of the secret settings, in order to redact them wherever else they appear."""
        for key, value in properties.items():
            known = find_broker_key(key)
            if (known is not None and known.is_sensitive) or re.search(_SECRET, key, re.IGNORECASE):
                parts = [value, *(part.strip("\"'") for part in _PARTS.findall(value))]
                # Common words, such as those of a JAAS line, would redact unrelated text.
                self._known.update(
                    each
                    for part in parts
                    if len(each := part.strip()) >= SHORTEST and each.lower() not in ("true", "false")
                )

    def text(self, text: str) -> str:
        """Returns `text` with its secrets redacted."""
        # Longest first, because one may contain another.
        for secret in sorted(self._known, key=len, reverse=True):
            found = text.count(secret)
            if found:
                text, self.count = text.replace(secret, HIDDEN), self.count + found
        text = self._without_keys(text)
        return "\n".join(map(self._line, text.split("\n")))

    def _line(self, line: str) -> str:
        lower = line.lower()
        if not any(word in lower for word in _SUSPICIOUS):
            return line
        for pattern, replacement in self._patterns:
            line, found = pattern.subn(replacement, line)
            self.count += found
        return line

    def _without_keys(self, text: str) -> str:
        """Removes private keys, including a key that is cut off by the start or the end of the text."""
        if "PRIVATE KEY-----" not in text:
            return text
        for pattern in (rf"(?s)-----BEGIN {_KEY}.*?-----END {_KEY}", rf"-----BEGIN {_KEY}[\w+/=\s\\:,-]*"):
            text, found = re.subn(pattern, f"{HIDDEN}\n", text)
            self.count += found
        end = re.search(f"-----END {_KEY}", text)
        if end is None:
            return text
        self.count += 1
        return f"{text[: end.start()].rstrip(_IN_KEYS)}{HIDDEN}\n{self._without_keys(text[end.end() :])}"

    def settings(self, entries: Iterable[tuple[str, str | None]]) -> dict[str, str | None]:
        """Returns the settings, with all possibly secret values redacted."""
        shown: dict[str, str | None] = {}
        for key, value in entries:
            if value and is_secret(key):
                self.count += 1
                shown[key] = HIDDEN
            else:
                shown[key] = None if value is None else self.text(value)
        return shown
