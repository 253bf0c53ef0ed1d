"""Delegation tokens: derives their HMACs, and finds a token by its HMAC.

A token's HMAC is its password. The HMAC is computed from the token id and the cluster's secret, so no metadata record
contains it. Counterpart: DelegationTokenManager, DelegationTokenCache (KIP-48, KIP-900).
"""

from __future__ import annotations

import hmac
from base64 import b64encode
from collections.abc import Mapping
from typing import NamedTuple

from broker.metadata.image import DelegationToken


class TokenSettings(NamedTuple):
    secret: TokenSecret
    max_lifetime_ms: int
    renewal_ms: int
    """How long a delegation token is valid without renewal."""


class TokenSecret:
    """The key from which the HMACs of delegation tokens are derived (`delegation.token.secret.key`). It must be the
    same on all nodes.
    """

    __slots__ = ("_by_hmac", "_key", "_known")

    def __init__(self, key: str) -> None:
        self._key = key.encode()
        self._by_hmac: dict[bytes, str] = {}
        self._known: Mapping[str, DelegationToken] = {}

    def __repr__(self) -> str:
        return "TokenSecret(hidden)"

    def hmac_of(self, token_id: str) -> bytes:
        return hmac.digest(self._key, token_id.encode(), "sha512")

    def password_of(self, token_id: str) -> str:
        """Returns the password with which a client logs in over SCRAM when it uses this delegation token."""
        return b64encode(self.hmac_of(token_id)).decode()

    def find(self, tokens: Mapping[str, DelegationToken], shown: bytes) -> str | None:
        """Returns the id of the delegation token whose HMAC equals `shown`, or None if there is none."""
        if tokens is not self._known:
            # The key is a digest of the HMAC, so that lookup times leak nothing about existing HMACs.
            kept = {token_id: key for key, token_id in self._by_hmac.items()}
            self._by_hmac = {kept.get(each) or self._index(self.hmac_of(each)): each for each in tokens}
            self._known = tokens
        return self._by_hmac.get(self._index(shown))

    def _index(self, shown: bytes) -> bytes:
        return hmac.digest(self._key, shown, "sha256")


def may_renew(token: DelegationToken, principal: str) -> bool:
    return principal == token.owner or principal in token.renewers


def is_concerned(token: DelegationToken, principal: str) -> bool:
    """Whether the principal is the delegation token's owner, requester or renewer. Such a principal may always describe
    the token.
    """
    return may_renew(token, principal) or principal == token.requester


def has_expired(token: DelegationToken, now_ms: int) -> bool:
    return token.max_timestamp_ms < now_ms or token.expiration_timestamp_ms < now_ms
