"""Looks up SCRAM credentials, both for the users in the cluster metadata and for delegation tokens.

To prevent user enumeration, an unknown name gets a made-up (decoy) credential, which is the same at every attempt and
on every node. Counterpart: ScramServerCallbackHandler, DelegationTokenManager.
"""

from __future__ import annotations

import hmac
from collections.abc import Callable
from typing import Final

from broker.metadata.image import MetadataImage, ScramCredential, ScramImage
from broker.security.mechanisms import Identity, ScramSecret
from broker.security.tokens import TokenSecret, has_expired
from protocol.sasl.scram import MIN_ITERATIONS, ScramMechanism, as_text, keys_of, salted_password

TOKENS_MAX: Final = 1000
"""The maximum number of delegation tokens whose SCRAM keys are cached. Deriving a token's keys takes milliseconds."""


class ScramSecrets:
    def __init__(
        self,
        image: Callable[[], MetadataImage],
        now_ms: Callable[[], int],
        tokens: TokenSecret | None,
        pepper: bytes,
    ) -> None:
        """Creates the lookup of SCRAM credentials.

        An unknown user name gets a made-up credential, which hides that the user does not exist. The made-up credential
        is derived from the name and from a secret. The secret is an existing user's server key, or the random bytes in
        `pepper` if the cluster has no SCRAM users.
        """
        self._image = image
        self._now_ms = now_ms
        self._tokens = tokens
        self._pepper = pepper
        self._first: tuple[ScramImage, ScramCredential | None] | None = None
        self._kept: dict[tuple[str, str], ScramSecret] = {}

    def find(self, mechanism: ScramMechanism, name: str, is_token: bool) -> ScramSecret:
        if is_token:
            return self._token(mechanism, name) or self._decoy_secret(mechanism, name)
        credential = self._image().scram.credentials.get((mechanism.type, name))
        return self._decoy_secret(mechanism, name) if credential is None else ScramSecret(Identity(name), *credential)

    def _decoy_secret(self, mechanism: ScramMechanism, name: str) -> ScramSecret:
        scram = self._image().scram
        if self._first is None or self._first[0] is not scram:
            # This credential is the same on all nodes and rarely changes.
            first = min(scram.credentials.items(), default=None, key=lambda entry: entry[0])
            self._first = scram, None if first is None else first[1]
        example = self._first[1]
        key = self._pepper if example is None else example.server_key
        salt, keys = (
            hmac.digest(key, f"{what} {mechanism.name} {name}".encode(), "sha512") for what in ("salt", "key")
        )
        made_up = keys[: mechanism.key_bytes]
        iterations = MIN_ITERATIONS if example is None else example.iterations
        return ScramSecret(None, as_text(salt[:16]).encode(), made_up, made_up, iterations)

    def _token(self, mechanism: ScramMechanism, token_id: str) -> ScramSecret | None:
        token = self._image().delegation_tokens.tokens.get(token_id)
        if self._tokens is None or token is None or has_expired(token, self._now_ms()):
            return None
        secret = self._kept.get((mechanism.name, token_id))
        if secret is None:
            if len(self._kept) >= TOKENS_MAX:
                self._kept.clear()
            secret = self._kept[mechanism.name, token_id] = _secret_of_token(mechanism, self._tokens, token_id)
        owner = token.owner.partition(":")[2]
        return secret._replace(identity=Identity(owner, token.expiration_timestamp_ms, is_token=True))


def _secret_of_token(mechanism: ScramMechanism, tokens: TokenSecret, token_id: str) -> ScramSecret:
    salt = as_text(tokens.hmac_of(f"salt {token_id}")[:16]).encode()
    keys = keys_of(mechanism, salted_password(mechanism, tokens.password_of(token_id), salt, MIN_ITERATIONS))
    return ScramSecret(None, salt, keys.stored_key, keys.server_key, MIN_ITERATIONS)
