"""The client side of GSSAPI: gets a Kerberos ticket for the Kafka service on a given host.

The ticket comes from a keytab, or from the cache that `kinit` fills. Getting a ticket may block, so a node starts
GSSAPI logins on a worker thread. Counterparts: KerberosLogin, SaslClientAuthenticator (RFC 4752).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from credentials.errors import AuthenticationError, CredentialsError
from credentials.kerberos import NO_LAYER, keytab_of, library

if TYPE_CHECKING:
    from credentials.sasl_properties import SaslProperties

GSSAPI: Final = "GSSAPI"
SERVICE: Final = "sasl.kerberos.service.name"


def gssapi_clients(sasl: SaslProperties) -> Callable[[str], GssapiClient]:
    """Returns a function that takes a host name and creates a GSSAPI client for that host. Raises CredentialsError."""
    gssapi = library()
    module = sasl.find_module(GSSAPI)
    options = {} if module is None else module.options
    service = sasl.text(GSSAPI, SERVICE) or options.get("serviceName")
    if not service:
        raise CredentialsError(f"{SERVICE} is not set: it is the first part of the brokers' principal, such as kafka")
    principal, keytab = options.get("principal"), keytab_of(options)
    if keytab is not None and not principal:
        raise CredentialsError("the login module of GSSAPI has a keyTab, and needs the option principal as well")

    def new_client(host: str) -> GssapiClient:
        try:
            name = None if principal is None else gssapi.Name(principal, gssapi.NameType.kerberos_principal)
            store = None if keytab is None else {"client_keytab": keytab, "ccache": f"MEMORY:{principal}"}
            credentials = gssapi.Credentials(name=name, usage="initiate", store=store)
            target = gssapi.Name(f"{service}@{host}", gssapi.NameType.hostbased_service)
            return GssapiClient(gssapi, gssapi.SecurityContext(name=target, creds=credentials, usage="initiate"))
        except gssapi.exceptions.GSSError as error:
            raise AuthenticationError(f"GSSAPI: there is no ticket for {service}/{host}: {error}") from None

    return new_client


class GssapiClient:
    mechanism = GSSAPI

    def __init__(self, gssapi: Any, context: Any) -> None:
        self._gssapi = gssapi
        self._context = context
        # The only step that may contact the KDC.
        self._first: bytes | None = context.step()
        self._has_chosen = False

    def respond(self, challenge: bytes) -> bytes | None:
        first, self._first = self._first, None
        if first is not None:
            return first
        try:
            if not self._context.complete:
                token: bytes | None = self._context.step(challenge)
                return token or b""
            if self._has_chosen:
                return None
            self._has_chosen = True
            offered = self._context.unwrap(challenge).message
            if len(offered) != len(NO_LAYER) or not offered[0] & NO_LAYER[0]:
                raise AuthenticationError("GSSAPI: the server requires an unsupported security layer")
            response: bytes = self._context.wrap(NO_LAYER + str(self._context.initiator_name).encode(), False).message
            return response
        except self._gssapi.exceptions.GSSError as error:
            raise AuthenticationError(f"GSSAPI: the server does not prove its identity: {error}") from None
