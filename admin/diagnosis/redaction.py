"""Takes secrets out of what leaves a machine: out of settings by what their keys are, out of any text by how secrets
look, and by what they are where a file has told them.

It hides too much rather than too little. What it does not know to be harmless among settings is hidden.
"""

from __future__ import annotations

import re
import string
from collections.abc import Iterable, Mapping
from typing import Final

from config.broker_changes import find_broker_key
from config.definition import HIDDEN

SHORTEST: Final = 4
"""A secret that is shorter is not looked for in texts: it would be found everywhere."""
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
"""Keys of clients, which the table of a broker's keys does not have."""

_NAMES: Final = (
    "password", "passwd", "passphrase", "pwd", "secret", "credential", "token", "jaas", "salt",
    "api[._-]?key", "private[._-]?key", "access[._-]?key", "stored_?key", "server_?key",
)  # fmt: skip
_SECRET: Final = f"(?:{'|'.join(_NAMES)})"
"""Is a part of the names of settings and options that hold secrets."""
_KEY: Final = "[A-Z0-9 ]*PRIVATE KEY-----"
_IN_KEYS: Final = string.ascii_letters + string.digits + "+/=\\ \r\n\t"
_QUOTED: Final = r"""(?:"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?)"""
_SUSPICIOUS: Final = (
    "pass", "pwd", "secret", "credential", "token", "jaas", "salt", "key", "user_", "bearer", "basic", "eyj", "://",
)  # fmt: skip
"""One of these is in every line that a pattern is for. Most lines of a log are spared the patterns so."""
_PATTERNS: Final = (
    # A setting: to the end of its quotes, or of the line where it has none, for passwords may have blanks.
    (rf"""(?i)({_SECRET}[\w.-]*["']?\s*[=:]\s*)(?:{_QUOTED}|[^\s"'].*)""", rf"\1{HIDDEN}"),
    (rf"(?i)(--?[\w-]*{_SECRET}[\w-]*\s+)\S+", rf"\1{HIDDEN}"),
    # The users of PlainLoginModule.
    (rf"(\buser_[^\s=]+\s*=\s*)(?:{_QUOTED}|\S+)", rf"\1{HIDDEN}"),
    (r"(?i)\b(bearer|basic)\s+[\w.~+/=-]{8,}", rf"\1 {HIDDEN}"),
    (r"\beyJ[\w-]{8,}\.[\w-]+\.[\w-]*", HIDDEN),
    (r"(\w://[^\s/:@]*:)[^\s/@]+@", rf"\1{HIDDEN}@"),
)
"""How secrets look in a line, and what is left of them."""
_PARTS: Final = re.compile(rf"(?i)(?:{_SECRET}[\w.-]*|\buser_[^\s=]+)\s*=\s*({_QUOTED}|[^\s;\"']+)")
"""The secrets in a line of JAAS."""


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
        """How much has been hidden."""

    def learn(self, properties: Mapping[str, str]) -> None:
        """Learns the secrets in settings, so that they are found wherever else they stand."""
        for key, value in properties.items():
            known = find_broker_key(key)
            if (known is not None and known.is_sensitive) or re.search(_SECRET, key, re.IGNORECASE):
                parts = [value, *(part.strip("\"'") for part in _PARTS.findall(value))]
                # Words that say nothing, such as those of a JAAS line, would take much else away with them.
                self._known.update(
                    each
                    for part in parts
                    if len(each := part.strip()) >= SHORTEST and each.lower() not in ("true", "false")
                )

    def text(self, text: str) -> str:
        """Returns a text without secrets."""
        # The longest first: one may be a part of another.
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
        """Takes private keys away, also what is left of them where a text begins or ends in the middle of one."""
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
        """Returns settings, with those hidden that are secrets or may be."""
        shown: dict[str, str | None] = {}
        for key, value in entries:
            if value and is_secret(key):
                self.count += 1
                shown[key] = HIDDEN
            else:
                shown[key] = None if value is None else self.text(value)
        return shown
