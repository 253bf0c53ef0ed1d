"""A SASL login: a mechanism and its credentials. A login creates a separate SASL exchange for each connection.

Counterparts: LoginManager, SaslClientAuthenticator.createSaslClient, SaslClientCallbackHandler.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Protocol

from common import times
from credentials.errors import AuthenticationError, CredentialsError
from credentials.exchange import BearerClient, PlainClient, ScramClient, ScramLogin
from credentials.jaas import MODULE_OF_MECHANISM, LoginModule
from credentials.sasl_properties import SaslProperties
from protocol.sasl.scram import MECHANISMS as SCRAM_MECHANISMS
from protocol.sasl.scram import TOKEN_AUTH, as_text

if TYPE_CHECKING:
    from credentials.bearer_source import BearerSource
    from credentials.outgoing import SaslClient
    from credentials.stores import ReadFile

NewClient = Callable[[str], "SaslClient"]
"""A function that creates the client side of a SASL exchange for a host name."""


def login_of_client(properties: Mapping[str, str], read: ReadFile) -> SaslLogin:
    """Returns the login that a client's properties describe. Raises CredentialsError."""
    return SaslLogin(SaslProperties(properties, read), properties.get("sasl.mechanism", "GSSAPI").strip())


class Login(Protocol):
    @property
    def is_ready(self) -> bool:
        """Whether `self.client` can create a SASL exchange without blocking on a token issuer or a Kerberos KDC."""
        ...

    @property
    def client(self) -> NewClient:
        """A function that creates a SASL exchange for a host name, or raises AuthenticationError."""
        ...


class NoLogin:
    """A placeholder for a SASL login that is not configured.

    Any attempt to log in with it raises AuthenticationError.
    """

    is_ready = True

    def __init__(self, reason: str) -> None:
        self._reason = reason

    def client(self, host: str) -> SaslClient:
        raise AuthenticationError(f"this node cannot log in: {self._reason}")


class SaslLogin:
    """A configured SASL mechanism with its credentials.

    This implementation of `Login` creates a new SASL exchange for each connection.
    """

    def __init__(
        self,
        sasl: SaslProperties,
        mechanism: str,
        draw: Callable[[], bytes] = lambda: os.urandom(16),
        now_ms: Callable[[], int] = times.now_ms,
    ) -> None:
        """Sets up the login for a mechanism, or raises CredentialsError.

        `draw` must return fresh random bytes, for SCRAM nonces.
        """
        self._source: BearerSource | None = None
        self.scram: ScramLogin | None = None
        self._asks_others = mechanism == "GSSAPI"
        self.client = self._new_client(sasl, mechanism, draw, now_ms)

    @property
    def is_ready(self) -> bool:
        return not self._asks_others and (self._source is None or self._source.is_fresh)

    def _new_client(
        self, sasl: SaslProperties, mechanism: str, draw: Callable[[], bytes], now_ms: Callable[[], int]
    ) -> NewClient:
        if mechanism == "PLAIN":
            name, password = _name_and_password(sasl.module(mechanism))
            return lambda host: PlainClient(name, password)
        if mechanism in SCRAM_MECHANISMS:
            module = sasl.module(mechanism)
            is_token = module.options.get(TOKEN_AUTH, "").lower() == "true"
            login = ScramLogin(SCRAM_MECHANISMS[mechanism], *_name_and_password(module), is_token=is_token)
            self.scram = None if is_token else login
            return lambda host: ScramClient(login, as_text(draw()))
        if mechanism == "OAUTHBEARER":
            from credentials.bearer_source import BearerSource

            self._source = source = BearerSource(sasl, now_ms)
            return lambda host: BearerClient(source.token(), source.extensions)
        if mechanism == "GSSAPI":
            from credentials.gssapi_client import gssapi_clients  # An optional dependency.

            return gssapi_clients(sasl)
        if mechanism == "AWS_MSK_IAM":
            raise CredentialsError(
                "the SASL mechanism AWS_MSK_IAM is not supported. Write a token into a file with AWS's signer library, "
                "and set sasl.mechanism=OAUTHBEARER and sasl.oauthbearer.token.endpoint.url=file:///PATH. The manual's "
                'page "Moving from a managed cluster" has all settings'
            )
        raise CredentialsError(f"there is no SASL mechanism {mechanism}; known are {', '.join(MODULE_OF_MECHANISM)}")


def _name_and_password(module: LoginModule) -> tuple[str, str]:
    name, password = module.options.get("username"), module.options.get("password")
    if not name or not password:
        raise CredentialsError(f"{module.name} needs the options username and password, and neither may be empty")
    return name, password
