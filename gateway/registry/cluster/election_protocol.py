"""The Kafka group protocol `sr`, with which schema registries elect a leader. Does no I/O.

Confluent's registry and Karapace use it too. Each member joins with its address. All members get the same assignment,
which names the eligible member with the smallest URL.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final
from urllib.parse import urlsplit

import msgspec

from client.addresses import Address
from client.errors import ClientError

PROTOCOL_TYPE: Final = "sr"
PROTOCOL: Final = "v0"
DUPLICATE_URLS: Final = 1
_PORTS: Final = {"http": 80, "https": 443}


class Identity(msgspec.Struct, frozen=True):
    host: str
    port: int
    master_eligibility: bool = True
    scheme: str = "http"
    version: int = 1

    @property
    def url(self) -> str:
        return f"{self.scheme}://{Address(self.host, self.port)}"


class Assignment(msgspec.Struct):
    version: int = 1
    error: int = 0
    master: str | None = None
    master_identity: Identity | None = None


def identity_at(url: str, is_eligible: bool) -> Identity:
    """Builds a registry's election identity from its URL. Raises ClientError if the URL is invalid."""
    try:
        parts = urlsplit(url)
        if parts.hostname and parts.scheme in _PORTS:
            return Identity(parts.hostname, parts.port or _PORTS[parts.scheme], is_eligible, parts.scheme)
    except ValueError:
        pass
    raise ClientError(f"{url!r} is not a registry URL: write it as http://HOST:PORT")


def identity_in(metadata: bytes) -> Identity | None:
    try:
        return msgspec.json.decode(metadata, type=Identity)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return None


def assign_leader(members: Mapping[str, bytes]) -> dict[str, bytes]:
    """Chooses a leader based on the members' metadata, and returns the same encoded assignment for each member."""
    known = {member: identity for member, data in members.items() if (identity := identity_in(data)) is not None}
    eligible = [member for member, identity in known.items() if identity.master_eligibility]
    leader = min(eligible, key=lambda member: known[member].url, default=None)
    has_duplicates = len({identity.url for identity in known.values()}) < len(known)
    assignment = Assignment(
        error=DUPLICATE_URLS if has_duplicates else 0,
        master=leader,
        master_identity=None if leader is None else known[leader],
    )
    return dict.fromkeys(members, msgspec.json.encode(assignment))


def leader_in(data: bytes) -> Identity:
    """Returns the leader that an encoded assignment names. Raises ClientError if it names none."""
    try:
        assignment = msgspec.json.decode(data, type=Assignment)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise ClientError(f"the assignment of the group cannot be read: {error}") from None
    if assignment.error == DUPLICATE_URLS:
        raise ClientError("two registries have the same address: give each its own host.name")
    if assignment.error:
        raise ClientError(f"the election has ended with error {assignment.error}")
    # Karapace names an ineligible member if there is no other.
    if assignment.master_identity is None or not assignment.master_identity.master_eligibility:
        raise ClientError("no registry of the group has leader.eligibility=true")
    return assignment.master_identity
