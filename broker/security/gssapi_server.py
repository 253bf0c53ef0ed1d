"""The GSSAPI server: authenticates a client by its Kerberos ticket.

After the ticket exchange, the two sides negotiate whether to add a security layer. This server offers no such layer,
because TLS protects the connection. The service key is in the keytab that the login module names. Counterpart: Java's
GssKrb5Server, and SaslServerAuthenticator.createSaslKerberosServer (RFC 4752).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from broker.security.mechanisms import CredentialsRejectedError, Identity
from credentials.errors import CredentialsError
from credentials.kerberos import NO_LAYER, keytab_of, library
from protocol.patterns.java_translation import compile_java_pattern
from protocol.patterns.syntax import PatternError

if TYPE_CHECKING:
    from credentials.sasl_properties import SaslProperties

GSSAPI: Final = "GSSAPI"

RULES: Final = "sasl.kerberos.principal.to.local.rules"

_RULE: Final = re.compile(
    r"DEFAULT|RULE:\[(?P<parts>[12]):(?P<text>[^\]]*)](\((?P<match>[^)]*)\))?"
    r"(s/(?P<from>[^/]*)/(?P<to>[^/]*)/(?P<all>g)?)?/?(?P<case>[LU])?"
)
_PRINCIPAL: Final = re.compile(r"([^/@]*)(?:/([^/@]*))?@([^/@]*)")


class NoMatchingRuleError(Exception):
    """Raised when no rule in `sasl.kerberos.principal.to.local.rules` maps a Kerberos principal to a user name."""


class _Rule(NamedTuple):
    parts: int
    text: str
    match: re.Pattern[str] | None
    replaced: re.Pattern[str] | None
    replacement: str
    replaced_max: int
    change_case: Callable[[str], str]


class KerberosNames:
    """Maps Kerberos principals to user names, by `sasl.kerberos.principal.to.local.rules`.

    The first matching rule applies. There are two kinds of rule:

    - `DEFAULT` maps alice@REALM and alice/host@REALM to alice, if REALM is this node's realm.
    - A custom rule, such as `RULE:[1:$1@$0](.*@OTHER)s/@.*//L`. This one applies to principals with one part before the
      realm, and formats them as `$1@$0` (name@realm). If that text matches `.*@OTHER`, the rule removes `@.*` from it,
      and converts the rest to lower case (`L`).

    Counterpart: KerberosShortNamer, KerberosRule.
    """

    def __init__(self, rules: Sequence[str], realm: str) -> None:
        """Parses the rules that map Kerberos principals to user names. `realm` is the node's default realm. Raises
        CredentialsError for an invalid rule."""
        self._realm = realm
        self._rules = [_parse_rule(rule) for rule in rules]

    def name_of(self, principal: str) -> str:
        """Returns the user name for a Kerberos principal. Raises NoMatchingRuleError if no rule yields a valid name."""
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
    """Parses one rule for mapping Kerberos principals. Returns None for DEFAULT."""
    found = _RULE.fullmatch(text)
    if found is None:
        raise CredentialsError(f"{RULES}: {text} is not a valid rule")
    if found["parts"] is None:
        return None
    try:
        return _Rule(
            int(found["parts"]),
            found["text"],
            None if found["match"] is None else compile_java_pattern(found["match"]),
            None if found["from"] is None else compile_java_pattern(found["from"]),
            re.sub(r"\$(\d)", r"\\g<\1>", (found["to"] or "").replace("\\", r"\\")),
            0 if found["all"] else 1,
            {"L": str.lower, "U": str.upper}.get(found["case"], str),
        )
    except PatternError as error:
        raise CredentialsError(f"{RULES}: {text} has an invalid or unsupported {error}") from None


def _apply_rule(rule: _Rule, parts: Sequence[str]) -> str | None:
    if rule.parts != len(parts) - 1:
        return None
    text = re.sub(r"\$(\d)", lambda found: parts[int(found[1])] if int(found[1]) < len(parts) else "", rule.text)
    if rule.match is not None and not rule.match.fullmatch(text):
        return None
    return text if rule.replaced is None else rule.replaced.sub(rule.replacement, text, count=rule.replaced_max)


def gssapi_servers(sasl: SaslProperties) -> Callable[[], GssapiServer]:
    """Loads the Kerberos service key from the keytab. Returns a function that creates the server side of one GSSAPI
    login. Raises CredentialsError.
    """
    gssapi = library()
    options = sasl.module(GSSAPI).options
    principal, keytab = options.get("principal", ""), keytab_of(options)
    if not principal or keytab is None:
        raise CredentialsError("the login module of GSSAPI needs the options principal, useKeyTab=true and keyTab")
    try:
        name = gssapi.Name(principal, gssapi.NameType.kerberos_principal)
        credentials = gssapi.Credentials(name=name, usage="accept", store={"keytab": keytab})
    except gssapi.exceptions.GSSError as error:
        raise CredentialsError(f"GSSAPI: the key of {principal} cannot be used: {error}") from None
    names = KerberosNames(sasl.listed(RULES, "DEFAULT"), principal.rpartition("@")[2])
    return lambda: GssapiServer(gssapi, credentials, names)


class GssapiServer:
    def __init__(self, gssapi: Any, credentials: Any, names: KerberosNames) -> None:
        self._gssapi = gssapi
        self._context = gssapi.SecurityContext(creds=credentials, usage="accept")
        self._names = names
        self._has_offered = False
        self.identity: Identity | None = None

    def evaluate(self, response: bytes) -> bytes:
        try:
            if not self._context.complete:
                token: bytes | None = self._context.step(response)
                if token or not self._context.complete:
                    return token or b""
                response = b""
            if not self._has_offered:
                if response:
                    raise CredentialsRejectedError("the client sent a message out of turn")
                self._has_offered = True
                offer: bytes = self._context.wrap(NO_LAYER, False).message
                return offer
            chosen = self._context.unwrap(response).message
        except self._gssapi.exceptions.GSSError as error:
            raise CredentialsRejectedError(f"its ticket is not accepted: {error}") from None
        if chosen[:1] != NO_LAYER[:1]:
            raise CredentialsRejectedError("the client requested a security layer that was not offered")
        principal = str(self._context.initiator_name)
        try:
            # The identity comes from the ticket; the authorization id in the last message is ignored.
            self.identity = Identity(self._names.name_of(principal))
        except NoMatchingRuleError as error:
            raise CredentialsRejectedError(str(error)) from None
        return b""
