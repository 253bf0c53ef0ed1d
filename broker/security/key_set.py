"""Parses JSON Web Key Sets (JWKS), and selects the keys that may have signed a token.

Keys for other uses and of unknown types are skipped (RFC 7517, 5). Counterpart: JsonWebKeySet and
VerificationJwkSelector of jose4j, which Kafka uses.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from jwt import PyJWTError
from jwt.algorithms import ECAlgorithm, OKPAlgorithm, RSAAlgorithm

_READERS: Final[Mapping[str, Any]] = {"RSA": RSAAlgorithm, "EC": ECAlgorithm, "OKP": OKPAlgorithm}
_TYPES: Final = {
    **dict.fromkeys(("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"), "RSA"),
    **dict.fromkeys(("ES256", "ES384", "ES512"), "EC"),
    "EdDSA": "OKP",
}
"""The key type of each algorithm. All are asymmetric, because a shared secret could also forge tokens."""


class SigningKey(NamedTuple):
    type: str
    id: str | None
    algorithm: str | None
    """The key's only algorithm; None allows every algorithm for its type."""
    key: Any
    """The public key, as PyJWT takes it."""


def parse_keys(data: bytes) -> list[SigningKey]:
    """Returns the keys of a set that can check signatures. Raises ValueError."""
    try:
        entries = json.loads(data)["keys"]
        return [key for entry in entries if (key := _parse_key(entry)) is not None]
    except (ValueError, KeyError, TypeError, RecursionError) as error:
        raise ValueError(f"it is not a JSON Web Key Set ({type(error).__name__})") from None


def _parse_key(entry: Any) -> SigningKey | None:
    """Returns None for a key that is malformed or not for signatures."""
    try:
        if entry.get("use") not in (None, "sig") or "verify" not in (entry.get("key_ops") or ["verify"]):
            return None
        # Some tools write the private key into the set, too.
        public = {name: value for name, value in entry.items() if name != "d"}
        key = _READERS[entry["kty"]].from_jwk(public)
    except (PyJWTError, ValueError, KeyError, TypeError, AttributeError):
        return None
    return SigningKey(entry["kty"], entry.get("kid"), entry.get("alg"), key)


def matching_keys(keys: Iterable[SigningKey], header: Mapping[str, Any]) -> list[SigningKey]:
    """Returns the keys that may have signed a token with this header. A missing key id on either side matches any."""
    algorithm, key_id = header.get("alg"), header.get("kid")
    return [
        key
        for key in keys
        if key.type == _TYPES.get(str(algorithm))
        and key.algorithm in (None, algorithm)
        and (key_id is None or key.id in (None, key_id))
    ]
