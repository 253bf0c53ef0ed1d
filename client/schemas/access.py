"""Reads the credentials and certificates for a schema registry from the properties that Confluent's clients use.

    basic.auth.credentials.source     USER_INFO (basic.auth.user.info), SASL_INHERIT (sasl.jaas.config), or URL
    bearer.auth.credentials.source    STATIC_TOKEN (bearer.auth.token), or SASL_OAUTHBEARER_INHERIT
    schema.registry.ssl.*             the key store and the trust store, e.g. schema.registry.ssl.truststore.location

The `basic.*` and `bearer.*` keys may also have the prefix `schema.registry.`. If no `credentials.source` is set, the
source is inferred from the credentials that are set. `http_options.py` has further keys.

If the registry's key store or trust store is not set, Java's `javax.net.ssl.*` properties supply the missing store.
Without any trust store, the client trusts the system's CAs. If no `schema.registry.ssl.*` key is set, the client also
trusts the CAs in the Kafka cluster's trust store (`ssl.truststore.*`).
"""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from client.errors import ClientError
from client.schemas import http_options
from client.schemas.http_options import HttpOptions
from client.settings import REGISTRY_URL
from common.times import now_ms
from credentials.errors import CredentialsError
from credentials.keys import STORE_KEYS
from credentials.outgoing import read_file

if TYPE_CHECKING:
    import ssl

PREFIX: Final = "schema.registry."
_BASIC: Final = "basic.auth.credentials.source"
_USER_INFO: Final = "basic.auth.user.info"
_BEARER: Final = "bearer.auth.credentials.source"
_TOKEN: Final = "bearer.auth.token"
_HEADERS: Final = {
    "bearer.auth.logical.cluster": "target-sr-cluster",
    "bearer.auth.identity.pool.id": "Confluent-Identity-Pool-Id",
}
_OF_LOGINS: Final = (_BASIC, _USER_INFO, _BEARER, _TOKEN, *_HEADERS)
_WITH_ANY_PREFIX: Final = (*_OF_LOGINS, *http_options.KEYS)
KEYS: Final = (REGISTRY_URL, *_WITH_ANY_PREFIX, *(PREFIX + key for key in (*_WITH_ANY_PREFIX, *STORE_KEYS)))


def _system_trust() -> ssl.SSLContext:
    return _context({}, {})


class Access(NamedTuple):
    authorization: Callable[[], str] | None = None
    """A function that returns the value of the `Authorization` header, or raises CredentialsError."""
    tls: Callable[[], ssl.SSLContext] = _system_trust
    """A function that creates the TLS context for `https://` URLs, or raises CredentialsError."""
    headers: Mapping[str, str] = {}
    http: HttpOptions = HttpOptions()
    claimed_name: str = ""
    """The person who runs the command under `sudo`. Only Barnabas's registry gets the name, and only with changes."""

    def logged_in(self, authorization: str | None) -> Access:
        """Returns a copy that sends `authorization` as the `Authorization` header. With None, the copy sends no such
        header."""
        return self._replace(authorization=None if authorization is None else lambda: authorization)


def basic(user: str, password: str) -> str:
    return f"Basic {b64encode(f'{user}:{password}'.encode(errors='surrogateescape')).decode()}"


def access_of(properties: Mapping[str, str]) -> Access:
    """Reads a schema registry's credentials, TLS settings and HTTP options from client properties.

    Raises ClientError.
    """
    own = {key.removeprefix(PREFIX): value for key, value in properties.items() if key.startswith(PREFIX)}
    known = {key: value.strip() for key, value in {**properties, **own}.items() if value.strip()}
    try:
        authorization = _bearer(known) or _basic(known)
    except CredentialsError as error:
        raise ClientError(f"The login for the Schema Registry: {error}") from None
    headers = {name: known[key] for key, name in _HEADERS.items() if key in known}
    stores = {key: value for key, value in own.items() if key.startswith("ssl.")}
    return Access(authorization, partial(_context, stores, properties), headers, http_options.http_options(known))


def _basic(properties: Mapping[str, str]) -> Callable[[], str] | None:
    source = properties.get(_BASIC, "USER_INFO" if _USER_INFO in properties else "URL").upper()
    if source == "URL":
        return None
    if source == "USER_INFO":
        user, found, password = properties.get(_USER_INFO, "").partition(":")
        if not found:
            raise CredentialsError(f"{_USER_INFO} must be USER:PASSWORD")
    elif source == "SASL_INHERIT":
        from credentials.sasl_properties import SaslProperties

        options = SaslProperties(properties, read_file).module("PLAIN").options
        user, password = options.get("username", ""), options.get("password", "")
    else:
        raise CredentialsError(f"{_BASIC} = {source}: must be USER_INFO, SASL_INHERIT or URL")
    return partial(basic, user, password)


def _bearer(properties: Mapping[str, str]) -> Callable[[], str] | None:
    source = properties.get(_BEARER, "STATIC_TOKEN" if _TOKEN in properties else "").upper()
    if not source:
        return None
    if source == "STATIC_TOKEN":
        if _TOKEN not in properties:
            raise CredentialsError(f"{_TOKEN} is not set")
        return lambda: f"Bearer {properties[_TOKEN]}"
    if source != "SASL_OAUTHBEARER_INHERIT":
        raise CredentialsError(f"{_BEARER} = {source}: must be STATIC_TOKEN or SASL_OAUTHBEARER_INHERIT")
    from credentials.bearer_source import BearerSource
    from credentials.sasl_properties import SaslProperties

    tokens = BearerSource(SaslProperties(properties, read_file), now_ms)
    return lambda: f"Bearer {tokens.token()}"


def _context(stores: Mapping[str, str], of_cluster: Mapping[str, str]) -> ssl.SSLContext:
    from credentials.contexts import https_context
    from credentials.stores import trusted_certificates

    return https_context(stores, of_cluster, None if stores else trusted_certificates(of_cluster, read_file), read_file)
