"""The ACLs of one user as a set of rules, which can be compared and printed. The functions do no I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from admin.acl_syntax import kind_word, name_word, operation_word
from client.acls import Entry, Pattern
from protocol.acls import WILDCARD, Operation, Permission, ResourceType


class Rule(NamedTuple):
    """An ACL without its principal: the resource pattern, the operation, the permission and the host."""

    pattern: Pattern
    operation: Operation
    permission: Permission = Permission.ALLOW
    host: str = WILDCARD


def find_rules(acls: Mapping[Pattern, Iterable[Entry]], user: str) -> set[Rule]:
    return {
        Rule(pattern, entry.operation, entry.permission, entry.host)
        for pattern, entries in acls.items()
        for entry in entries
        if entry.principal == f"User:{user}"
    }


def build_acls(rules: Iterable[Rule], user: str) -> dict[Pattern, list[Entry]]:
    acls: dict[Pattern, list[Entry]] = {}
    for rule in sorted(rules):
        acls.setdefault(rule.pattern, []).append(Entry(f"User:{user}", rule.host, rule.operation, rule.permission))
    return acls


def describe_rules(rules: Iterable[Rule]) -> list[str]:
    """Formats the rules in the syntax of `barnabas acl`, such as `allow read,write topic orders`."""
    operations: dict[tuple[str, str], list[str]] = {}
    for rule in sorted(rules):
        resource = kind_word(rule.pattern)
        if rule.pattern.type is not ResourceType.CLUSTER:
            resource += f" {name_word(rule.pattern)}"
        if rule.host != WILDCARD:
            resource += f" from {rule.host}"
        operations.setdefault((rule.permission.name.lower(), resource), []).append(operation_word(rule.operation))
    return sorted(f"{permission} {','.join(words)} {resource}" for (permission, resource), words in operations.items())
