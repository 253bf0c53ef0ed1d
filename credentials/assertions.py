"""Creates JWT assertions, which a client signs with its own key and sends to an OAuth issuer to get a bearer token.

An assertion is either read from a file, or built from a template, the claims in `sasl.oauthbearer.assertion.claim.*`,
and the current time. Counterpart: JwtBearerJwtRetriever and its AssertionCreators (KIP-1139, RFC 7523).
"""

from __future__ import annotations

import json
import uuid
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from credentials.allowed_resources import check_file
from credentials.errors import CredentialsError
from credentials.jwt_keys import wrap_key

if TYPE_CHECKING:
    from credentials.sasl_properties import SaslProperties

GRANT_TYPE: Final = "urn:ietf:params:oauth:grant-type:jwt-bearer"
_MECHANISM: Final = "OAUTHBEARER"

READY: Final = "sasl.oauthbearer.assertion.file"
KEY: Final = "sasl.oauthbearer.assertion.private.key.file"
PASSPHRASE: Final = "sasl.oauthbearer.assertion.private.key.passphrase"
TEMPLATE: Final = "sasl.oauthbearer.assertion.template.file"
ALGORITHM: Final = "sasl.oauthbearer.assertion.algorithm"
LIFETIME: Final = "sasl.oauthbearer.assertion.claim.exp.seconds"
BEFORE: Final = "sasl.oauthbearer.assertion.claim.nbf.seconds"
WITH_ID: Final = "sasl.oauthbearer.assertion.claim.jti.include"
CLAIMS: Final = {
    "aud": "sasl.oauthbearer.assertion.claim.aud",
    "iss": "sasl.oauthbearer.assertion.claim.iss",
    "sub": "sasl.oauthbearer.assertion.claim.sub",
}


def assertion_maker(sasl: SaslProperties, now_ms: Callable[[], int]) -> Callable[[], str]:
    """Returns a function that creates or reads a JWT assertion for each token request.

    Raises CredentialsError for unusable settings; the returned function may raise OSError.
    """
    ready = _file(sasl, READY)
    if ready is not None:
        return lambda: sasl.read(ready).decode("ascii", "replace").strip()
    key_file, template_file = _file(sasl, KEY), _file(sasl, TEMPLATE)
    if key_file is None:
        raise CredentialsError(f"{KEY} is not set: there is no key to sign with")
    algorithm = (_text(sasl, ALGORITHM) or "RS256").upper()
    template = _template(sasl, template_file)
    claims = {name: text for name, key in CLAIMS.items() if (text := _text(sasl, key)) is not None}
    exp_s, nbf_s = sasl.number(_MECHANISM, LIFETIME, 300), sasl.number(_MECHANISM, BEFORE, 60)
    has_id = (_text(sasl, WITH_ID) or "").lower() == "true"
    key = _private_key(sasl, key_file)

    def make() -> str:
        import jwt

        now_s = now_ms() // 1000
        times: dict[str, Any] = {"iat": now_s, "exp": now_s + exp_s, "nbf": now_s - nbf_s}
        if has_id:
            times["jti"] = str(uuid.uuid4())
        payload = {**template.get("payload", {}), **claims, **times}
        return jwt.encode(payload, wrap_key(key, algorithm), algorithm, template.get("header", {}))

    return make


def _text(sasl: SaslProperties, name: str) -> str | None:
    return sasl.text(_MECHANISM, name)


def _file(sasl: SaslProperties, name: str) -> str | None:
    path = _text(sasl, name)
    if path is not None:
        check_file(name, path, sasl.properties)
    return path


def _template(sasl: SaslProperties, path: str | None) -> dict[str, dict[str, Any]]:
    if path is None:
        return {}
    try:
        template = json.loads(sasl.read(path))
    except (OSError, ValueError) as error:
        raise CredentialsError(f"{TEMPLATE} = {path} cannot be read: {error}") from None
    if not isinstance(template, dict) or not all(
        isinstance(template.get(each, {}), dict) for each in ("header", "payload")
    ):
        raise CredentialsError(f"{TEMPLATE} = {path}: must be JSON with the objects header and payload")
    return template


def _private_key(sasl: SaslProperties, path: str) -> Any:
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    passphrase = _text(sasl, PASSPHRASE)
    try:
        data = sasl.read(path)
        if b"-----BEGIN" not in data:  # Kafka also accepts the bare key in base64.
            kind = b"PRIVATE KEY" if passphrase is None else b"ENCRYPTED PRIVATE KEY"
            data = b"-----BEGIN %b-----\n%b\n-----END %b-----\n" % (kind, data.strip(), kind)
        return load_pem_private_key(data, None if passphrase is None else passphrase.encode())
    except (OSError, ValueError, TypeError) as error:
        raise CredentialsError(f"{KEY} = {path} cannot be read: {error}") from None
