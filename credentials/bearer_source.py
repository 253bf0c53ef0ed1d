"""Gets a client's bearer token from an issuer's URL or from a file, or builds an unsecured token for tests.

    sasl.oauthbearer.token.endpoint.url    https://...: request the token with a client secret or an assertion
                                           file:///...: read the token from the file
    if that key is not set                 build the token from the login module's unsecuredLogin... options

A token is refreshed after a fraction of its lifetime (`sasl.login.refresh.window.factor`). If the refresh fails, the
old token is used until it expires. A refresh may block, so a node refreshes tokens on a worker thread.

A file may also hold a token that is not a JWT, such as one for Amazon MSK's IAM. Its lifetime is unknown, so the file
is read at each login.

Counterpart: DefaultJwtRetriever, ClientCredentialsJwtRetriever, FileJwtRetriever,
OAuthBearerUnsecuredLoginCallbackHandler (KIP-255, KIP-768).
"""

from __future__ import annotations

import json
import math
import re
from base64 import b64encode, urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from urllib.parse import quote, urlencode

from common.text_encoding import decode_bytes
from credentials.allowed_resources import TIMEOUT_S, NewContext, check_url, fetch, reader
from credentials.errors import AuthenticationError, CredentialsError
from credentials.issuers import issuer_context
from protocol.sasl.oauthbearer import encode_bearer

if TYPE_CHECKING:
    from credentials.sasl_properties import SaslProperties

OAUTHBEARER: Final = "OAUTHBEARER"
TOKEN_URL: Final = "sasl.oauthbearer.token.endpoint.url"
CLIENT_ID: Final = "sasl.oauthbearer.client.credentials.client.id"
CLIENT_SECRET: Final = "sasl.oauthbearer.client.credentials.client.secret"
HANDLER: Final = "sasl.login.callback.handler.class"
RETRIEVER: Final = "sasl.oauthbearer.jwt.retriever.class"

_PACKAGE: Final = "org.apache.kafka.common.security.oauthbearer"
_HANDLERS: Final = frozenset(
    {
        f"{_PACKAGE}.OAuthBearerLoginCallbackHandler",
        f"{_PACKAGE}.secured.OAuthBearerLoginCallbackHandler",
        f"{_PACKAGE}.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
    }
)
_BY_ASSERTION: Final = f"{_PACKAGE}.JwtBearerJwtRetriever"
_RETRIEVERS: Final = frozenset(
    {
        *(
            f"{_PACKAGE}.{name}"
            for name in ("DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever")
        ),
        _BY_ASSERTION,
    }
)
_OWN: Final = "unsecuredLogin"
_EXTENSION: Final = "Extension_"
_TOKEN: Final = re.compile(r"[-_~+/.a-zA-Z0-9]+=*")
"""The syntax of a bearer token (RFC 6750)."""


class BearerToken(NamedTuple):
    text: str
    renew_ms: float
    """The wall-clock time at which the token should be refreshed."""
    expires_ms: float

    def __repr__(self) -> str:
        return "BearerToken(hidden)"


class BearerSource:
    def __init__(self, sasl: SaslProperties, now_ms: Callable[[], int]) -> None:
        """Sets up the token source that the SASL properties describe. Raises CredentialsError if they are unusable."""
        self._now_ms = now_ms
        factor = sasl.text(OAUTHBEARER, key := "sasl.login.refresh.window.factor") or "0.8"
        try:
            self._share = float(factor)
        except ValueError:
            raise CredentialsError(f"{key} must be a number, not {factor!r}") from None
        options = sasl.module(OAUTHBEARER).options
        url = sasl.text(OAUTHBEARER, TOKEN_URL)
        self._check_classes(sasl, url)
        prefix = _EXTENSION.lower() if url is not None else _OWN + _EXTENSION
        self.extensions = {
            name[len(prefix) :]: value for name, value in options.items() if name.lower().startswith(prefix.lower())
        }
        try:
            encode_bearer("", self.extensions)
        except ValueError as error:
            raise CredentialsError(str(error)) from None
        self._get = self._unsecured_token_factory(options) if url is None else self._from(url, sasl, options)
        self._is_from_file = url is not None and url.startswith("file:")
        self._token: BearerToken | None = None

    def _check_classes(self, sasl: SaslProperties, url: str | None) -> None:
        for name, known in ((HANDLER, _HANDLERS), (RETRIEVER, _RETRIEVERS)):
            wanted = sasl.text(OAUTHBEARER, name)
            if wanted is not None and wanted not in known:
                raise CredentialsError(f"{name}: Java classes are not loaded ({wanted})")
        if url is None and (sasl.text(OAUTHBEARER, HANDLER) or "").endswith(".OAuthBearerLoginCallbackHandler"):
            raise CredentialsError(f"{TOKEN_URL} is not set: a client gets its tokens there")

    @property
    def is_fresh(self) -> bool:
        """Whether the cached token needs no refresh yet, so that `token` returns without blocking."""
        return self._token is not None and self._now_ms() < self._token.renew_ms

    @property
    def expires_ms(self) -> float:
        """The wall-clock time at which the most recently obtained token expires."""
        return 0.0 if self._token is None else self._token.expires_ms

    def token(self) -> str:
        """Returns a valid bearer token. If the token is due for a refresh, the call may block.

        Raises AuthenticationError if no valid token can be obtained.
        """
        if self._token is None or not self.is_fresh:
            try:
                self._token = self._read(self._get())
            except (OSError, ValueError, CredentialsError) as error:
                if self._token is None or self._now_ms() >= self._token.expires_ms:
                    raise AuthenticationError(f"OAUTHBEARER: there is no token to log in with: {error}") from None
        return self._token.text

    def _read(self, text: str) -> BearerToken:
        """Parses a token for its expiry time.

        Raises ValueError if the token is malformed or expired. The error message never contains the token.
        """
        try:
            body = text.split(".")[1]
            claims = json.loads(urlsafe_b64decode(body + "=" * (-len(body) % 4)))
            expires_ms = 1000 * float(claims["exp"])
        except IndexError, ValueError, TypeError, KeyError, RecursionError:
            if not self._is_from_file:
                raise ValueError("the response is not a JSON Web Token with an expiry time") from None
            if not _TOKEN.fullmatch(text):
                raise ValueError("the file must contain one token, without spaces or quotes") from None
            return BearerToken(text, -math.inf, math.inf)
        now_ms = self._now_ms()
        if expires_ms <= now_ms:
            raise ValueError("the token has expired")
        return BearerToken(text, now_ms + (expires_ms - now_ms) * self._share, expires_ms)

    def _from(self, url: str, sasl: SaslProperties, options: Mapping[str, str]) -> Callable[[], str]:
        check_url(TOKEN_URL, url, sasl.properties)
        context = partial(issuer_context, sasl)
        if url.startswith("file:"):
            read = reader(url, sasl.read, context)
            return lambda: decode_bytes(read(), "replace")[0].strip()
        scope = sasl.text(OAUTHBEARER, "sasl.oauthbearer.scope") or options.get("scope")
        form = {} if scope is None else {"scope": scope}
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        timeout_s = sasl.number(OAUTHBEARER, "sasl.login.read.timeout.ms", 0) / 1000 or TIMEOUT_S
        if sasl.text(OAUTHBEARER, RETRIEVER) == _BY_ASSERTION:
            from credentials.assertions import GRANT_TYPE, assertion_maker

            assertion = assertion_maker(sasl, self._now_ms)
            return lambda: _request_token(
                url, {"grant_type": GRANT_TYPE, "assertion": assertion(), **form}, headers, context, timeout_s
            )
        client_id = sasl.text(OAUTHBEARER, CLIENT_ID) or options.get("clientId")
        secret = sasl.text(OAUTHBEARER, CLIENT_SECRET) or options.get("clientSecret")
        if not client_id or not secret:
            raise CredentialsError(f"{CLIENT_ID} and {CLIENT_SECRET} must both be set to have a token from {TOKEN_URL}")
        if (sasl.text(OAUTHBEARER, "sasl.oauthbearer.header.urlencode") or "").lower() == "true":
            client_id, secret = quote(client_id, safe=""), quote(secret, safe="")
        headers["Authorization"] = f"Basic {b64encode(f'{client_id}:{secret}'.encode()).decode()}"
        return lambda: _request_token(url, {"grant_type": "client_credentials", **form}, headers, context, timeout_s)

    def _unsecured_token_factory(self, options: Mapping[str, str]) -> Callable[[], str]:
        """Returns a function that creates unsigned tokens."""
        lifetime = options.get(f"{_OWN}LifetimeSeconds", "3600")
        if not lifetime.isdecimal():
            raise CredentialsError(f"{_OWN}LifetimeSeconds must be a number of seconds")
        claims = _own_claims(options)
        name = options.get(f"{_OWN}PrincipalClaimName", "").strip() or "sub"
        if not isinstance(claims.get(name), str) or not claims[name]:
            raise CredentialsError(
                f"without {TOKEN_URL} OAUTHBEARER makes its own tokens, which need a name: {_OWN}StringClaim_{name}"
            )

        def make() -> str:
            now_s = self._now_ms() / 1000
            parts = ({"alg": "none"}, {"exp": now_s + int(lifetime), "iat": now_s, **claims})
            return ".".join(urlsafe_b64encode(json.dumps(part).encode()).rstrip(b"=").decode() for part in parts) + "."

        return make


def _request_token(
    url: str, form: Mapping[str, str], headers: Mapping[str, str], new_context: NewContext, timeout_s: float
) -> str:
    """Requests a token from the issuer. Raises OSError, or ValueError if the response has none."""
    response = json.loads(fetch(url, urlencode(form).encode(), headers, new_context=new_context, timeout_s=timeout_s))
    token = response.get("access_token") if isinstance(response, dict) else None
    if not isinstance(token, str):
        raise ValueError("the response has no access_token")
    return token


def _own_claims(options: Mapping[str, str]) -> dict[str, Any]:
    claims: dict[str, Any] = {}
    for option, value in options.items():
        kind, _, claim = option.removeprefix(_OWN).partition("_")
        if not option.startswith(_OWN) or not claim or kind == "Extension":
            continue
        if claim in ("exp", "iat"):
            raise CredentialsError(f"{option}: the claim {claim} cannot be chosen")
        if kind == "StringClaim":
            claims[claim] = value
        elif kind == "NumberClaim":
            try:
                claims[claim] = float(value)
            except ValueError:
                raise CredentialsError(f"{option} must be a number") from None
        elif kind == "ListClaim":
            # The first character is the list delimiter.
            claims[claim] = value[1:].split(value[0]) if len(value) > 1 else []
    return claims
