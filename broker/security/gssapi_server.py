"""The GSSAPI server: authenticates a client by its Kerberos ticket.

After the tickets, both sides negotiate a security layer; this server offers none, because TLS provides it. The service
key is in the keytab that the login module names. Counterpart: Java's GssKrb5Server, and
SaslServerAuthenticator.createSaslKerberosServer (RFC 4752).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from broker.security.kerberos_names import RULES, KerberosNames, NoMatchingRuleError
from broker.security.mechanisms import CredentialsRejectedError, Identity
from client.credentials.errors import CredentialsError
from client.credentials.kerberos import NO_LAYER, keytab_of, library

if TYPE_CHECKING:
    from client.credentials.sasl_properties import SaslProperties

GSSAPI: Final = "GSSAPI"


def gssapi_servers(sasl: SaslProperties) -> Callable[[], GssapiServer]:
    """Returns a factory of servers. Raises CredentialsError."""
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
