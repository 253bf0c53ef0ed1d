"""Reads and writes delegation tokens. Each has a znode in /delegation_token/tokens, with URL-encoded principals.

    {"version":1,"tokenId":"...","owner":"User%3Aalice","renewers":["User%3Abob"],
     "issueTimestamp":1,"maxTimestamp":2,"expiryTimestamp":2}

From version 3 on (Kafka 3.3) the znode also has the tokenRequester, which may differ from the owner. A token's HMAC is
derived from its id and the brokers' secret key, so the HMAC is not migrated. Counterpart: DelegationTokenInfoZNode,
DelegationTokenManagerZk (KIP-48, KIP-373).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final
from urllib.parse import unquote_plus

from broker.metadata.image import DelegationToken
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.content import integer, read_object, text, to_path, unreadable, write_object

TOKENS: Final = "/delegation_token/tokens"
VERSION: Final = 1
VERSION_WITH_REQUESTER: Final = 3


def read_tokens(tree: Tree) -> dict[str, DelegationToken]:
    return {token_id: _token(tree, f"{TOKENS}/{token_id}") for token_id in tree.children(TOKENS)}


def _token(tree: Tree, path: str) -> DelegationToken:
    content = read_object(tree, path)
    renewers = content.get("renewers", [])
    if not isinstance(renewers, list) or not all(isinstance(renewer, str) for renewer in renewers):
        raise unreadable(path, "its renewers are not strings")
    owner = text(path, content, "owner")
    return DelegationToken(
        owner=unquote_plus(owner),
        requester=unquote_plus(text(path, content, "tokenRequester", owner)),
        renewers=tuple(map(unquote_plus, renewers)),
        issue_timestamp_ms=integer(path, content, "issueTimestamp"),
        max_timestamp_ms=integer(path, content, "maxTimestamp"),
        expiration_timestamp_ms=integer(path, content, "expiryTimestamp"),
    )


def token_nodes(tree: Tree, tokens: Mapping[str, DelegationToken]) -> Iterator[tuple[str, bytes]]:
    for token_id, token in tokens.items():
        path = f"{TOKENS}/{token_id}"
        content = {
            "version": VERSION,
            **read_object(tree, path),
            "tokenId": token_id,
            "owner": to_path(token.owner),
            "renewers": [to_path(renewer) for renewer in token.renewers],
            "issueTimestamp": token.issue_timestamp_ms,
            "maxTimestamp": token.max_timestamp_ms,
            "expiryTimestamp": token.expiration_timestamp_ms,
        }
        if token.requester != token.owner:
            content["version"] = VERSION_WITH_REQUESTER
        if content["version"] >= VERSION_WITH_REQUESTER:
            content["tokenRequester"] = to_path(token.requester)
        yield path, write_object(content)
