"""Validates OAUTHBEARER tokens: signed JSON Web Tokens, or unsigned ones for testing.

Signatures must be asymmetric, because a shared secret would let every validator forge tokens. As in Apache Kafka, a
listener accepts unsigned tokens if it has neither signing keys nor a callback handler, or if its handler is the
unsecured one. Such a listener logs a warning.

Counterpart: BrokerJwtValidator, OAuthBearerUnsecuredValidatorCallbackHandler (KIP-255, KIP-768).
"""

from __future__ import annotations

import binascii
import json
import logging
from base64 import urlsafe_b64decode
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final, TypeGuard

from broker.security.mechanisms import AuthenticationPendingError, Identity, InvalidTokenError
from common.digits import is_digits
from credentials.allowed_resources import check_url, reader
from credentials.errors import CredentialsError
from credentials.issuers import issuer_context
from credentials.jwt_keys import wrap_key

if TYPE_CHECKING:
    from broker.security.sasl_config import LoginContext
    from credentials.sasl_properties import SaslProperties

logger = logging.getLogger(__name__)

Validate = Callable[[str], Identity]

OAUTHBEARER: Final = "OAUTHBEARER"
HANDLER: Final = "sasl.server.callback.handler.class"
KEYS_URL: Final = "sasl.oauthbearer.jwks.endpoint.url"
VALIDATOR: Final = "sasl.oauthbearer.jwt.validator.class"
_PACKAGE: Final = "org.apache.kafka.common.security.oauthbearer"
_SIGNED: Final = frozenset(
    f"{_PACKAGE}.{name}"
    for name in ("OAuthBearerValidatorCallbackHandler", "secured.OAuthBearerValidatorCallbackHandler")
)
_UNSIGNED: Final = f"{_PACKAGE}.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
_VALIDATORS: Final = frozenset(f"{_PACKAGE}.{name}" for name in ("DefaultJwtValidator", "BrokerJwtValidator"))

AUDIENCE: Final = "sasl.oauthbearer.expected.audience"
ISSUER: Final = "sasl.oauthbearer.expected.issuer"
ANY_AUDIENCE: Final = "sasl.oauthbearer.allow.unverified.audience"
ANY_ISSUER: Final = "sasl.oauthbearer.allow.unverified.issuer"

FILE_S: Final = 1.0
"""How long the signing keys for tokens are cached if they come from a local file. The time is short, so that a key
stops working soon after it is removed from the file.
"""
_NO_KEYS: Final = "the keys of bearer tokens cannot be read"


def validator(sasl: SaslProperties, context: LoginContext) -> Validate:
    """Returns the function with which a listener validates OAUTHBEARER tokens. Raises CredentialsError if the
    listener's settings are unusable.
    """
    handler = sasl.text(OAUTHBEARER, HANDLER)
    if handler is not None and handler != _UNSIGNED and handler not in _SIGNED:
        raise CredentialsError(f"{HANDLER} for OAUTHBEARER: Java classes are not loaded ({handler})")
    url = sasl.text(OAUTHBEARER, KEYS_URL)
    if handler == _UNSIGNED or (handler is None and url is None):
        logger.warning(
            "listener %s: OAUTHBEARER accepts unsigned tokens, which is for tests; set %s to check signatures",
            sasl.listener_name,
            KEYS_URL,
        )
        return UnsignedTokens(sasl, context.clock.wall_ms)
    if url is None:
        raise CredentialsError(f"{KEYS_URL} is not set: without keys, no signature can be checked")
    wanted = sasl.text(OAUTHBEARER, VALIDATOR)
    if wanted is not None and wanted not in _VALIDATORS:
        raise CredentialsError(f"{VALIDATOR}: Java classes are not loaded ({wanted})")
    return SignedTokens(sasl, url, context)


class SignedTokens:
    def __init__(self, sasl: SaslProperties, url: str, context: LoginContext) -> None:
        import jwt  # only needed for signed tokens

        from broker.security.signing_keys import RefreshPolicy, SigningKeys

        self._jwt: Any = jwt
        check_url(KEYS_URL, url, sasl.properties)
        self._wall_ms = context.clock.wall_ms
        self._audience = [each.strip() for each in (sasl.text(OAUTHBEARER, AUDIENCE) or "").split(",") if each.strip()]
        self._issuer = sasl.text(OAUTHBEARER, ISSUER)
        self._takes_any_audience = _is_true(sasl, ANY_AUDIENCE)
        self._skew_s = sasl.number(OAUTHBEARER, "sasl.oauthbearer.clock.skew.seconds", 30)
        self._name_claim = sasl.text(OAUTHBEARER, "sasl.oauthbearer.sub.claim.name") or "sub"
        self._scope_claim = sasl.text(OAUTHBEARER, "sasl.oauthbearer.scope.claim.name") or "scope"
        self._warn_of_what_is_missing(sasl)
        is_file = url.startswith("file:")
        refresh_s = sasl.number(OAUTHBEARER, "sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000) / 1000
        refreshing = RefreshPolicy(
            min(refresh_s, FILE_S) if is_file else refresh_s,
            sasl.number(OAUTHBEARER, "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", 100) / 1000,
            sasl.number(OAUTHBEARER, "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 10_000) / 1000,
            is_awaited=is_file,
        )
        fetch = reader(url, sasl.read, partial(issuer_context, sasl))
        self.keys = SigningKeys(url, fetch, refreshing, context.executor, context.clock.monotonic)

    def _warn_of_what_is_missing(self, sasl: SaslProperties) -> None:
        """Warns if no expected audience or issuer is configured.

        Apache Kafka 4.4 refuses to start in that case. Barnabas only warns, because earlier releases of Kafka and
        Barnabas accepted such a configuration.
        """
        if not self._audience and not self._takes_any_audience:
            logger.warning(
                "listener %s: %s is not set, so OAUTHBEARER refuses every token with an audience; set it to the "
                "audience of this cluster, or set %s=true to accept tokens for any service of the issuer",
                sasl.listener_name,
                AUDIENCE,
                ANY_AUDIENCE,
            )
        if self._issuer is None and not _is_true(sasl, ANY_ISSUER):
            logger.warning(
                "listener %s: %s is not set, so OAUTHBEARER does not check the issuer of a token; set it to the "
                "issuer, or set %s=true to accept all issuers",
                sasl.listener_name,
                ISSUER,
                ANY_ISSUER,
            )

    def __call__(self, token: str) -> Identity:
        """Validates a signed token, and returns the user that it identifies. Raises InvalidTokenError, or
        AuthenticationPendingError if the token cannot be checked yet.
        """
        jwt = self._jwt
        outdated = self.keys.outdated()
        if outdated is not None:
            raise AuthenticationPendingError(_NO_KEYS, outdated)
        try:
            header = jwt.get_unverified_header(token)
            if "crit" in header:
                raise InvalidTokenError("its header requires an unsupported extension")
            claims = self._signed_claims(token, header)
        except (jwt.PyJWTError, ValueError, TypeError, OverflowError, RecursionError) as error:
            raise InvalidTokenError(f"{type(error).__name__}: {error}") from None
        if claims is None:
            again = self.keys.look_again()
            if again is not None or not self.keys.is_known:
                raise AuthenticationPendingError(_NO_KEYS, again)
            raise InvalidTokenError("no key of the issuer has signed it")
        if not self._audience and not self._takes_any_audience and "aud" in claims:
            raise InvalidTokenError(f"its audience is {str(claims['aud'])[:200]}, and {AUDIENCE} is not set")
        _check_scope(claims.get(self._scope_claim))
        return Identity(_name(claims, self._name_claim), self._expiry_ms(claims))

    def _signed_claims(self, token: str, header: dict[str, Any]) -> dict[str, Any] | None:
        """Returns the token's claims, or None if no known key has signed it."""
        jwt = self._jwt
        for key in self.keys.matching_keys(header):
            with suppress(jwt.InvalidSignatureError, jwt.InvalidKeyError):
                claims: dict[str, Any] = jwt.decode(
                    token,
                    wrap_key(key.key, header["alg"]),
                    algorithms=[header["alg"]],
                    audience=self._audience or None,
                    issuer=self._issuer,
                    # We check the times ourselves, with the node's clock, and also an unexpected audience.
                    options={
                        "require": ["exp", "iat"],
                        "verify_aud": bool(self._audience),
                        **dict.fromkeys(("verify_exp", "verify_nbf", "verify_iat", "verify_sub", "verify_jti"), False),
                    },
                )
                return claims
        return None

    def _expiry_ms(self, claims: dict[str, Any]) -> int:
        now_s, expires, issued, begins = self._wall_ms() / 1000, claims["exp"], claims["iat"], claims.get("nbf", 0)
        if not (_is_number(expires) and _is_number(issued) and _is_number(begins)):
            raise InvalidTokenError("its timestamps are not numbers")
        if now_s - self._skew_s >= expires or expires < issued:
            raise InvalidTokenError("it has expired")
        if now_s + self._skew_s < begins:
            raise InvalidTokenError("it is not valid yet")
        return int(expires * 1000)


def _is_true(sasl: SaslProperties, name: str) -> bool:
    return (sasl.text(OAUTHBEARER, name) or "").lower() == "true"


class UnsignedTokens:
    """Validates the unsigned tokens that Kafka's clients create when no token endpoint is configured."""

    def __init__(self, sasl: SaslProperties, wall_ms: Callable[[], int]) -> None:
        module = sasl.find_module(OAUTHBEARER)
        options = {} if module is None else module.options
        self._wall_ms = wall_ms
        self._name_claim = options.get("unsecuredValidatorPrincipalClaimName", "").strip() or "sub"
        self._scope_claim = options.get("unsecuredValidatorScopeClaimName", "").strip() or "scope"
        self._required_scope = options.get("unsecuredValidatorRequiredScope", "").split()
        skew = options.get("unsecuredValidatorAllowableClockSkewMs", "").strip() or "0"
        if not is_digits(skew):
            raise CredentialsError("unsecuredValidatorAllowableClockSkewMs must be a number that is not negative")
        self._skew_ms = int(skew)

    def __call__(self, token: str) -> Identity:
        """Validates an unsigned token, and returns the user that it identifies. Raises InvalidTokenError."""
        claims = _unsigned_claims(token)
        name = _name(claims, self._name_claim)
        now_ms, expires, issued = self._wall_ms(), claims.get("exp"), claims.get("iat")
        if not _is_number(expires) or now_ms - self._skew_ms >= 1000 * expires:
            raise InvalidTokenError("it has expired, or has no expiry time")
        if issued is not None and (
            not _is_number(issued) or 1000 * issued > now_ms + self._skew_ms or issued >= expires
        ):
            raise InvalidTokenError("its issue time is in the future or after its expiry")
        scope = claims.get(self._scope_claim, [])
        has = scope.split() if isinstance(scope, str) else scope
        if not isinstance(has, list) or any(each not in has for each in self._required_scope):
            required = f"[{', '.join(self._required_scope)}]"
            raise InvalidTokenError(f"its scope lacks some of {required}", "insufficient_scope", required)
        return Identity(name, int(expires * 1000))


def _unsigned_claims(token: str) -> dict[str, Any]:
    parts = token.split(".")
    try:
        if len(parts) != 3 or parts[2]:
            raise InvalidTokenError("it is not an unsigned token")
        header, claims = (json.loads(urlsafe_b64decode(part + "=" * (-len(part) % 4))) for part in parts[:2])
    except binascii.Error, ValueError, RecursionError:
        raise InvalidTokenError("it cannot be read") from None
    if not isinstance(header, dict) or header.get("alg") != "none" or not isinstance(claims, dict):
        raise InvalidTokenError("it is not an unsigned token")
    return claims


def _is_number(value: Any) -> TypeGuard[float]:
    return isinstance(value, int | float) and not isinstance(value, bool) and abs(value) < 2**53


def _name(claims: dict[str, Any], claim: str) -> str:
    name = claims.get(claim)
    if not isinstance(name, str) or not name.strip():
        raise InvalidTokenError(f"its claim {claim} has no name")
    return name.strip()


def _check_scope(scope: Any) -> None:
    scopes = [scope] if isinstance(scope, str) else scope if isinstance(scope, list) else []
    texts = [each.strip() for each in scopes if isinstance(each, str)]
    if len(texts) != len(scopes) or "" in texts or len(set(texts)) != len(texts):
        raise InvalidTokenError("its scope is malformed")
