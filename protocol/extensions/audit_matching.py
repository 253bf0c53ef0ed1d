"""Decides whether an entry of the audit history is by a user, or about a topic or a group.

Nodes and commands share these rules, because either may apply a filter. Each wanted name can also be a glob pattern.
"""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from typing import Final

from protocol.acls import WILDCARD
from protocol.extensions.audit_call import AuditEntry

_GLOB_CHARACTER: Final = re.compile(r"[*?\[]")


def is_by_user(entry: AuditEntry, wanted: str) -> bool:
    user = entry.principal.partition(":")[2]
    names = (entry.principal, user, user.removeprefix("CN="), entry.claimed_name)
    return any(_matches(each, wanted) for each in names)


def concerns_topic(entry: AuditEntry, wanted: str) -> bool:
    """Whether a change is about the topic, about an ACL that applies to it, or about its schemas."""
    fields = dict(entry.fields)
    if fields.get("resource_type") == "TOPIC":
        return _is_acl_for(fields, wanted)
    topic, _, part = fields.get("subject", "").rpartition("-")
    return _matches(topic if part in ("key", "value") else fields.get("topic"), wanted)


def concerns_group(entry: AuditEntry, wanted: str) -> bool:
    """Whether a change is about the group, or about an ACL that applies to it."""
    fields = dict(entry.fields)
    if fields.get("resource_type") == "GROUP":
        return _is_acl_for(fields, wanted)
    return _matches(fields.get("group"), wanted)


def _is_acl_for(fields: dict[str, str], wanted: str) -> bool:
    name = fields.get("resource", "")
    if fields.get("pattern") != "PREFIXED":
        return name == WILDCARD or _matches(name, wanted)
    # A pattern can match a name with a longer prefix than the pattern's own fixed start.
    start = _GLOB_CHARACTER.split(wanted, maxsplit=1)[0]
    return wanted.startswith(name) or (start != wanted and name.startswith(start))


def _matches(name: str | None, wanted: str) -> bool:
    if not name:
        return False
    return name == wanted or fnmatchcase(name, wanted)
