"""Detects ACLs that can never match a request, although a cluster accepts them without an error.

Brokers compare principals literally, and resolve no host names. So an ACL never matches if it has a host name instead
of an IP address, or if its principal lists two users. The `barnabas` commands reject these mistakes and suggest the
correct form.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from difflib import get_close_matches
from functools import cached_property
from ipaddress import ip_address
from typing import Final

from client.acls import Entry, Pattern
from client.client import Client
from client.errors import ClientError
from client.features import describe_features
from protocol.acls import WILDCARD, PatternType, ResourceType
from protocol.java_address import java_address, parse_network
from protocol.topic_names import topic_name_problem

CIDR_METADATA_VERSION: Final = 32
"""The metadata.version (4.4-IV1) from which the host of an ACL may be a CIDR range."""

_USERS: Final = re.compile(r".*[,;]\s*User:.*|[^\s=,;]+([,;][^\s=,;]+)+", re.DOTALL | re.IGNORECASE)
"""Matches an ACL principal that mistakenly lists several users, such as `alice,bob`.

It does not match `Doe, John` (a space after the comma) or a distinguished name, because each of these is a single user.
"""
_TYPO_SIMILARITY: Final = 0.75
"""`Usr`, `Uesr` and `Users` reach this, and `UserGroup` does not."""
_DISTINGUISHED: Final = re.compile(r"\s*[\w.]+\s*=")
_AROUND_SIGNS: Final = re.compile(r"\s*=\s*|\s*,\s*(?=[\w.]+\s*=)")


class AclChecker:
    """Finds ACLs that can never match a request. It queries the cluster at most once, however many ACLs it checks."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def check(self, wanted: Mapping[Pattern, Iterable[Entry]]) -> None:
        """Checks that each of the new ACLs can match some request, and raises ClientError if one cannot.

        An address must be in the form that every broker matches, because the cluster may have older nodes, or Kafka's.
        """
        problem = next(iter(self.find_problems(wanted)), None)
        if problem is not None:
            raise ClientError(f"Such an ACL would have no effect: {problem}")
        for host in sorted({entry.host for entries in wanted.values() for entry in entries}):
            if java_address(host) != host:
                raise ClientError(
                    f"Give the host {host} as {java_address(host)}: Apache Kafka 4.4 and Barnabas 0.10 ignore ACLs "
                    "with other spellings of an address"
                )

    def find_problems(self, acls: Mapping[Pattern, Iterable[Entry]]) -> list[str]:
        """Returns a message for each resource name, principal or host that can never match.

        The message shows the correct form.
        """
        entries = {entry for some in acls.values() for entry in some}
        problems = [
            *map(_problem_with_name, acls),
            *map(_problem_with_user, sorted({entry.principal for entry in entries})),
            *(
                self._problem_with_network(host) if "/" in host else _problem_with_host(host)
                for host in sorted({entry.host for entry in entries})
            ),
        ]
        return [problem for problem in problems if problem is not None]

    def _problem_with_network(self, host: str) -> str | None:
        try:
            parse_network(host)
        except ValueError:
            return f"{host} is not a network: give one such as 10.1.0.0/16 or 2001:db8::/32"
        if self._supports_networks:
            return None
        return f"{host} is a network, which ACLs know from metadata.version 4.4 on: make an ACL for each address"

    @cached_property
    def _supports_networks(self) -> bool:
        version = describe_features(self._client).get("metadata.version")
        return version is not None and version.level >= CIDR_METADATA_VERSION


def _problem_with_name(pattern: Pattern) -> str | None:
    name = pattern.name or ""
    if name == WILDCARD and pattern.pattern is PatternType.LITERAL:
        return None
    if name.endswith(WILDCARD):
        beginning = name.rstrip(WILDCARD)
        form = f"{beginning} and the pattern type prefixed" if beginning else "* and the pattern type literal"
        return f"{name} would be matched literally, including the *: give {form}"
    problem = topic_name_problem(name.strip(".") or "x") if pattern.type is ResourceType.TOPIC else None
    return problem and f"{problem} Make an ACL for each topic."


def _problem_with_host(host: str) -> str | None:
    if host == WILDCARD:
        return None
    try:
        ip_address(java_address(host))
    except ValueError:
        return f"{host or 'an empty text'} is not an IP address: give one such as 10.0.0.7, or * for all"
    return None


def is_user_list(name: str) -> bool:
    return _USERS.fullmatch(name) is not None


def canonical_user(name: str) -> str:
    """Returns a user name in the form that brokers use in principals. In a distinguished name, the spaces around
    separators are removed.
    """
    name = name.strip()
    return _AROUND_SIGNS.sub(lambda found: found[0].strip(), name) if _DISTINGUISHED.match(name) else name


def _problem_with_user(principal: str) -> str | None:
    kind, _, name = principal.partition(":")
    if kind.lower() != "user":  # Kafka may be configured with other principal types.
        is_typo = bool(get_close_matches(kind.lower(), ["user"], cutoff=_TYPO_SIMILARITY))
        return f"{principal} has the type {kind}, but logins have the type User: give User:{name}" if is_typo else None
    if is_user_list(name):
        return f"{principal} is compared as one name: make an ACL for each user"
    if name.endswith(WILDCARD) and name != WILDCARD:
        return f"{principal} would be matched literally, including the *: name one user, or all with User:*"
    compared = canonical_user(name)
    if principal != f"User:{compared}":
        return f"{principal} is compared with User:{compared}: give it in that form"
    return None
