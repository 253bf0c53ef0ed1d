"""Parses JAAS configurations: `sasl.jaas.config`, and the file that `-Djava.security.auth.login.config` names. Only the
forms that Kafka documents are accepted. Error messages never contain an option's value.

    MODULE FLAG OPTION="VALUE" ...;                      a property: one module
    CONTEXT { MODULE FLAG OPTION="VALUE" ...; ... };     a file: modules by context (KafkaServer, KafkaClient, ...)

Module names are looked up in a table and never loaded. Modules other than Kafka's are rejected, because attackers have
used module names to run their own code. Counterparts: JaasConfig, JaasContext, com.sun.security.auth.login.ConfigFile.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from common.text_encoding import decode_bytes
from credentials.errors import CredentialsError

PLAIN: Final = "org.apache.kafka.common.security.plain.PlainLoginModule"
SCRAM: Final = "org.apache.kafka.common.security.scram.ScramLoginModule"
OAUTHBEARER: Final = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
KERBEROS: Final = "com.sun.security.auth.module.Krb5LoginModule"

MODULE_OF_MECHANISM: Final[Mapping[str, str]] = {
    "PLAIN": PLAIN,
    "SCRAM-SHA-256": SCRAM,
    "SCRAM-SHA-512": SCRAM,
    "OAUTHBEARER": OAUTHBEARER,
    "GSSAPI": KERBEROS,
}
_KNOWN: Final = frozenset(MODULE_OF_MECHANISM.values())
_FLAGS: Final = frozenset({"required", "requisite", "sufficient", "optional"})

# A word may have any character from U+00A0 on. As a range, that would slow down each start, because `re` lists it.
_TOKEN: Final = re.compile(
    r"""\s+ | //[^\n]* | /\*.*?\*/
    | (?P<quoted>"(?:[^"\\\n]|\\[^\n])*" | '(?:[^'\\\n]|\\[^\n])*')
    | (?P<word>(?:[A-Za-z_$] | [^\x00-\x9f]) (?:[\w.$-] | [^\x00-\x9f])*+)
    | (?P<number>[0-9.-][\w.$-]*)
    | (?P<sign>[=;{}])""",
    re.VERBOSE | re.DOTALL,
)
_IN_QUOTES: Final = re.compile(r'["\\\n]')
_ESCAPE: Final = re.compile(r"\\([0-3]?[0-7]{1,2}|.)")
_ESCAPED: Final = {"a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}


class LoginModule(NamedTuple):
    name: str
    options: Mapping[str, str]

    def __repr__(self) -> str:
        return f"LoginModule({self.name!r}, hidden)"


class _Token(NamedTuple):
    kind: str
    text: str


def parse_property(text: str) -> LoginModule:
    """Reads the value of `sasl.jaas.config`. Raises CredentialsError."""
    tokens = _Tokens(text)
    modules = []
    while not tokens.is_at_end:
        modules.append(_module(tokens))
    if len(modules) != 1:
        raise CredentialsError(f"it has {len(modules) or 'no'} login modules, and must have one")
    return modules[0]


def text_of_file(data: bytes) -> str:
    """Decodes the bytes of a JAAS file.

    Java reads only UTF-8, but this function also accepts other encodings that text editors use.
    """
    return decode_bytes(data, "replace")[0]


def as_property(module: LoginModule) -> str:
    """Formats a login module as a value of `sasl.jaas.config`. This function is the inverse of `parse_property`."""
    options = (f' {key}="{_IN_QUOTES.sub(_escape, value)}"' for key, value in module.options.items())
    return f"{module.name} required{''.join(options)};"


def _escape(match: re.Match[str]) -> str:
    return "\\n" if match[0] == "\n" else f"\\{match[0]}"


def parse_file(text: str, other: str | None = None) -> dict[str, tuple[LoginModule, ...]]:
    """Parses a JAAS file into the modules of each context. Raises CredentialsError.

    The result has Kafka's contexts (KafkaServer, KafkaClient), and the context named `other`. The remaining contexts
    belong to other programs, so they are skipped, and may use any login module.
    """
    tokens = _Tokens(text)
    contexts: dict[str, tuple[LoginModule, ...]] = {}
    while not tokens.is_at_end:
        name = tokens.text("the name of a context")
        is_ours = name.rpartition(".")[2] in ("KafkaServer", "KafkaClient")
        tokens.sign("{", f"the context {name}")
        modules = []
        while not tokens.skip("}"):
            modules.append(_module(tokens, is_ours=is_ours))
        tokens.sign(";", f"the end of the context {name}")
        if is_ours or name == other:
            if name in contexts:
                raise CredentialsError(f"it has the context {name} twice")
            contexts[name] = tuple(modules)
    return contexts


def _module(tokens: _Tokens, *, is_ours: bool = True) -> LoginModule:
    name = tokens.text("a login module")
    flag = tokens.text(f"the control flag of {name}, such as required")
    if flag.lower() not in _FLAGS:
        raise CredentialsError(f"{name} must be followed by required, requisite, sufficient or optional")
    options: dict[str, str] = {}
    while not tokens.skip(";"):
        key = tokens.text(f"an option of {name}, or the semicolon at the end")
        tokens.sign("=", f"the option {key}")
        options[key] = tokens.value(key)
    if is_ours and name not in _KNOWN:
        raise CredentialsError(f"the login module {name} is not served; Kafka's own are, and no class is ever loaded")
    return LoginModule(name, options)


class _Tokens:
    def __init__(self, text: str) -> None:
        self._tokens = list(_tokens_of(text))
        self._position = 0

    @property
    def is_at_end(self) -> bool:
        return self._position == len(self._tokens)

    def skip(self, sign: str) -> bool:
        """Consumes the punctuation character `sign` if it is the next token, and returns whether it did."""
        if self.is_at_end or self._tokens[self._position] != _Token("sign", sign):
            return False
        self._position += 1
        return True

    def sign(self, sign: str, where: str) -> None:
        if not self.skip(sign):
            raise CredentialsError(f"a '{sign}' is missing at {where}")

    def text(self, what: str) -> str:
        token = None if self.is_at_end else self._tokens[self._position]
        if token is None or token.kind not in ("word", "quoted"):
            raise CredentialsError(f"{what} is missing")
        self._position += 1
        return token.text

    def value(self, key: str) -> str:
        if not self.is_at_end and self._tokens[self._position].kind == "number":
            raise CredentialsError(f"the value of {key} does not begin with a letter: put it in double quotes")
        return self.text(f"the value of {key}")


def _tokens_of(text: str) -> Iterator[_Token]:
    position = 0
    while position < len(text):
        match = _TOKEN.match(text, position)
        if match is None:
            line = text.count("\n", 0, position) + 1
            if text[position] == "#" and not text[position - 1 : position].strip():
                raise CredentialsError(f"line {line} cannot be read: a comment in JAAS begins with //, not with #")
            raise CredentialsError(f"line {line} cannot be read: put values with special characters in double quotes")
        position = match.end()
        if match.lastgroup == "quoted":
            yield _Token("quoted", _ESCAPE.sub(_unescape, match[0][1:-1]))
        elif match.lastgroup is not None:
            yield _Token(match.lastgroup, match[0])


def _unescape(match: re.Match[str]) -> str:
    escaped = match[1]
    return chr(int(escaped, 8)) if escaped[0] in "01234567" else _ESCAPED.get(escaped, escaped)
