"""The TLS state of a listener (its keys, certificates and principal mapping), and the rules for reloading that state.

A new key store must keep the certificate's distinguished name and alternative names, because clients verify these
names. The configuration can turn this check off. Counterpart: SslFactory.
"""

from __future__ import annotations

import re
import ssl
from collections.abc import Callable
from typing import Final, NamedTuple

from credentials.certificates import Certificate, read_pem
from credentials.contexts import IDENTIFICATION, client_context, server_context
from credentials.distinguished_name import name_of
from credentials.errors import CredentialsError
from credentials.stores import KEYSTORE, TRUSTSTORE, Now, Properties, ReadFile, Stores, read_stores
from credentials.trial import check_handshake
from protocol.patterns.java_translation import compile_java_pattern
from protocol.patterns.syntax import PatternError

DEFAULT: Final = "DEFAULT"

_RULE: Final = r"(DEFAULT)|RULE:((\\.|[^\\/])*)/((\\.|[^\\/])*)/([LU]?).*?|(.*?)"
_SPLITTER: Final = re.compile(rf"\s*({_RULE})\s*(,\s*|$)", re.ASCII)
_PARSER: Final = re.compile(_RULE, re.ASCII)
_REFERENCE: Final = re.compile(r"\\(.)|\$\{(\w+)\}|\$(\d+)", re.ASCII | re.DOTALL)
"""Matches the escapes and group references, such as `$1`, in the replacement part of a principal mapping rule."""


class MappingError(ValueError):
    """Raised when the rules in `ssl.principal.mapping.rules` are malformed, or when no rule matches a certificate's
    distinguished name.
    """


class _Rule(NamedTuple):
    pattern: re.Pattern[str] | None
    """The pattern that the distinguished name must match. None stands for DEFAULT, which keeps the name unchanged."""
    replacement: str = ""
    change_case: Callable[[str], str] = str


class PrincipalMapper:
    """Maps a certificate's distinguished name to a user name, according to `ssl.principal.mapping.rules`.

        RULE:^CN=(.*?),.*$/$1/L,DEFAULT

    The first rule whose pattern matches the whole name applies, and the user name is built from the groups of that
    match. Patterns and replacements use Java's syntax. Counterpart: SslPrincipalMapper (KIP-371).
    """

    def __init__(self, rules: str = DEFAULT) -> None:
        """Parses the mapping rules. Raises MappingError if they are malformed."""
        self._text = rules
        texts = [match.group(1) for match in _SPLITTER.finditer(rules.strip())]
        self._rules = [rule for rule in map(_parse_rules, texts) if rule is not None]

    def name_of(self, distinguished_name: str) -> str:
        """Returns the user name for a certificate's distinguished name. Raises MappingError if no rule matches."""
        for rule in self._rules:
            if rule.pattern is None:
                return distinguished_name
            if match := rule.pattern.fullmatch(distinguished_name):
                return rule.change_case(_expand_replacement(rule.replacement, match))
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
        pattern = compile_java_pattern(match.group(2))
    except PatternError as error:
        raise MappingError(f"ssl.principal.mapping.rules has an invalid or unsupported {error}") from None
    replacement = match.group(4)
    for _, name, _ in _REFERENCE.findall(replacement):
        if name and name not in pattern.groupindex:
            raise MappingError(f"ssl.principal.mapping.rules: the pattern of {text} has no group named {name}")
    return _Rule(pattern, replacement, changes[match.group(6)])


def _expand_replacement(replacement: str, match: re.Match[str]) -> str:
    """Expands $1 and ${name} in the replacement part of a principal mapping rule. A reference to a group number that
    does not exist is left unchanged.
    """
    groups = match.re.groups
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


class TlsState(NamedTuple):
    context: ssl.SSLContext
    mapper: PrincipalMapper
    stores: Stores
    properties: Properties

    def __repr__(self) -> str:
        return "TlsState"

    @property
    def certificate(self) -> Certificate:
        assert self.stores.key is not None
        return read_pem(self.stores.key.certificates[0])


def load_tls_state(properties: Properties, read: ReadFile, now_ms: Now | None = None) -> TlsState:
    """Loads a listener's keys, certificates and principal mapping rules. Raises CredentialsError if they are
    unusable.
    """
    try:
        mapper = PrincipalMapper(properties.get("ssl.principal.mapping.rules", DEFAULT))
    except MappingError as error:
        raise CredentialsError(str(error)) from None
    stores = read_stores(properties, read, now_ms)
    return TlsState(server_context(properties, stores), mapper, stores, properties)


def check_renewal(old: TlsState, new: TlsState) -> None:
    """Raises CredentialsError if an open listener cannot switch from the `old` keys and certificates to the `new`
    ones.
    """
    if old.stores.trusted is None and new.stores.trusted is not None:
        raise CredentialsError(f"{TRUSTSTORE}: the listener was opened without one, so adding one needs a restart")
    before, after = old.certificate, new.certificate
    names = [name_of(each.subject) for each in (before, after)]
    if not _is_true(new.properties, "ssl.allow.dn.changes") and _normalize(names[0]) != _normalize(names[1]):
        raise CredentialsError(
            f"{KEYSTORE}: the new certificate is that of {names[1]}, and the old one that of {names[0]}; "
            "ssl.allow.dn.changes=true would allow it"
        )
    lost = before.alternative_names - after.alternative_names
    if not _is_true(new.properties, "ssl.allow.san.changes") and lost:
        lacking = ", ".join(sorted(_format_name(tag, name) for tag, name in lost))
        raise CredentialsError(
            f"{KEYSTORE}: the new certificate lacks {lacking}, which the old one has; "
            "ssl.allow.san.changes=true would allow it"
        )


def check_inter_broker(old: TlsState, new: TlsState) -> None:
    """Raises CredentialsError unless a broker with the `old` TLS state and a broker with the `new` one accept each
    other's certificates.
    """
    # An old state that rejects itself, such as one whose certificate has expired, must not prevent its own repair.
    if problem := _handshake_problem(new if _handshake_problem(old, old) else old, new):
        raise CredentialsError(f"brokers would not accept each other with these stores: {problem}")


def check_to_controllers(old: TlsState, new: TlsState) -> None:
    """Checks a switch from the `old` key store and trust store to the `new` ones. Raises CredentialsError if this node
    could then no longer connect to the controllers.

    Without this check, the problem would go unnoticed until the next controller election, because open connections keep
    working.

    This node does not know the controllers' stores, and assumes that they equal `old`. So the check simulates a TLS
    handshake between a node with the `new` stores and a controller with the `old` stores.

    The check is skipped if a handshake fails even with the `old` stores on both sides. In that case the controllers'
    stores cannot equal `old`, so the simulation would prove nothing.
    """
    if not _handshake_problem(old, old) and (problem := _handshake_problem(old, new)):
        raise CredentialsError(
            f"this node and the controllers would not accept each other with these stores: {problem}"
        )


def _handshake_problem(one: TlsState, other: TlsState) -> str | None:
    """Returns why nodes with these TLS states cannot connect to each other in both directions; None if they can."""
    for client, server in [(one, other)] if one is other else [(one, other), (other, one)]:
        nameless = client_context({**client.properties, IDENTIFICATION: ""}, client.stores)
        try:
            check_handshake(nameless, server.context)
        except CredentialsError as error:
            return str(error)
    return None


def _is_true(properties: Properties, key: str) -> bool:
    return properties.get(key, "false").strip().lower() == "true"


def _normalize(name: str) -> str:
    return " ".join(name.lower().split())


def _format_name(tag: int, name: bytes) -> str:
    if tag == 0x87:
        return ".".join(map(str, name)) if len(name) == 4 else name.hex(":", 2)
    return name.decode("utf-8", "replace") if tag in (0x81, 0x82, 0x86) else name.hex()
