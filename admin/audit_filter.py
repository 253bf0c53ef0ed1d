"""What a user looks for in the audit log, and which part of that the nodes are asked to apply.

A node of 0.10.0 would compare a pattern as a name, and ignore a filter that it does not know. So nodes get only the
times and single names, and the rest is applied to the entries that they return.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from admin.address_filter import AddressFilter
from admin.name_hints import describe_misreading
from client.errors import ClientError
from client.name_matching import is_pattern
from protocol.acls import WILDCARD
from protocol.extensions.audit_call import AuditEntry, ReadAudit
from protocol.extensions.audit_matching import concerns_group, concerns_topic, is_by_user

_TOPIC_PATTERN: Final = re.compile(r"([\w.*?-]|\[!?[\w.-]+\])+", re.ASCII)


class AuditFilter:
    """A change must match each kind of filter that is given, and for that, any one of its values."""

    def __init__(
        self,
        *,
        since_ms: int | None = None,
        until_ms: int | None = None,
        users: Sequence[str] = (),
        topics: Sequence[str] = (),
        groups: Sequence[str] = (),
        addresses: Sequence[str] = (),
        with_routine: bool = False,
    ) -> None:
        """Raises ClientError for a filter that cannot match what the user means."""
        if since_ms is not None and until_ms is not None and since_ms >= until_ms:
            raise ClientError("The time range is empty: its end must be after its start. A date means its first moment")
        if "" in (*users, *groups):
            raise ClientError("The name of a user or group must not be empty")
        for each in topics:
            _check_topic(each)
        self._since_ms, self._until_ms = since_ms, until_ms
        self._users, self._topics, self._groups = users, topics, groups
        self._addresses = AddressFilter(addresses)
        self.with_routine = with_routine
        are_names_simple = all(not each or _single_name(each) for each in (users, topics))
        self.is_applied_by_nodes = are_names_simple and not groups and not addresses

    def make_call(self, count: int) -> ReadAudit:
        return ReadAudit(
            count=count,
            since_ms=self._since_ms,
            until_ms=self._until_ms,
            user=_single_name(self._users),
            topic=_single_name(self._topics),
            with_routine=self.with_routine,
        )

    def matches(self, entry: AuditEntry) -> bool:
        """Whether an entry that a node has returned for `make_call` matches the rest of the filter too."""
        for wanted, test in ((self._users, is_by_user), (self._topics, concerns_topic), (self._groups, concerns_group)):
            if wanted and not any(test(entry, each) for each in wanted):
                return False
        return self._addresses.matches(entry.address)

    def list_hints(self, found: Sequence[AuditEntry]) -> list[str]:
        """Returns a sentence about each name that matches none of the entries, and was probably misunderstood."""
        # An ACL for all names or for a prefix matches such a filter too.
        named = [each for each in found if not _is_broad_acl(each)]
        unmatched = []
        for names, matches, entries in (
            (self._users, is_by_user, found),
            (self._topics, concerns_topic, named),
            (self._groups, concerns_group, named),
        ):
            for name in names:
                if not any(matches(entry, name) for entry in entries):
                    unmatched.append(name)
        return list(filter(None, map(describe_misreading, unmatched)))


def _is_broad_acl(entry: AuditEntry) -> bool:
    fields = dict(entry.fields)
    return fields.get("pattern") == "PREFIXED" or fields.get("resource") == WILDCARD


def _single_name(wanted: Sequence[str]) -> str | None:
    return wanted[0] if len(wanted) == 1 and not is_pattern(wanted[0]) else None


def _check_topic(text: str) -> None:
    # Kafka's tools take regular expressions. As a glob pattern, `.*` would match only names that begin with a dot.
    if text.startswith(".*") or not _TOPIC_PATTERN.fullmatch(text):
        raise ClientError(
            f"{text!r} is not the name of a topic, or a pattern such as 'shop.*' or '*'. "
            "Lists and regular expressions are not supported"
        )
