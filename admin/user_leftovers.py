"""The ACLs and quotas that outlive a deleted user, and which of them can be removed without giving anyone more access.

ACLs and quotas belong to a name, and not to a password. They pass to the next user of that name, and also apply to a
certificate or a token with that name. Removing an ACL widens access in two cases, and such an ACL is kept:

- It denies something that a remaining ACL allows, such as one for `User:*`.
- It is the last ACL of a resource, and `allow.everyone.if.no.acl.found` then opens the resource to all users.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Set
from contextlib import contextmanager
from typing import Final, NamedTuple

from admin.acl_rules import Rule, describe_rules, find_rules
from admin.acl_syntax import covers
from admin.diagnosis.open_access import allows_without_acl
from admin.ineffective_settings import TIMEOUT_S
from admin.quotas import format_entity, format_quota
from client.acls import EVERYTHING, Entry, Pattern, describe_acls
from client.client import Client
from client.errors import ClientError, RefusedError, UnsupportedApiError
from client.quotas import Entity, describe_quotas
from config.authorizer import ALLOW_EVERYONE
from protocol.acls import WILDCARD, Operation, Permission
from protocol.errors import ErrorCode

_IMPLIED: Final = (Operation.DESCRIBE, Operation.DESCRIBE_CONFIGS)
"""The operations that the permission for another operation can include."""


class Leftovers(NamedTuple):
    user: str
    rules: Set[Rule]
    """The ACLs that can be removed."""
    quotas: list[tuple[Entity, Mapping[str, float]]]
    kept: list[str]
    """A sentence about each thing that cannot be removed, with the reason."""

    def describe(self) -> list[str]:
        """Returns a line for everything that can be removed."""
        quotas = (
            f"quota {format_entity(entity)} {key}={format_quota(value)}"
            for entity, values in self.quotas
            for key, value in values.items()
        )
        return [*(f"ACL {line}" for line in describe_rules(self.rules)), *sorted(quotas)]


def find_leftovers(client: Client, users: Collection[str]) -> list[Leftovers]:
    """Returns what each of the users leaves behind if all of them are deleted. Raises ClientError."""
    acls: dict[Pattern, list[Entry]] = {}
    quotas: list[tuple[dict[str, str | None], dict[str, float]]] = []
    unknown: list[str] = []
    with _noting_refusal("ACLs", unknown):
        acls = describe_acls(client, EVERYTHING)
    with _noting_refusal("quotas", unknown):
        quotas = describe_quotas(client, {}, is_strict=False)
    principals = {f"User:{user}" for user in users if user != WILDCARD}  # The ACLs of `User:*` are everyone's.
    remaining = [pattern for pattern, entries in acls.items() if any(e.principal not in principals for e in entries)]
    has_acls = any(each.principal in principals for entries in acls.values() for each in entries)
    is_open = has_acls and _may_be_open(client)

    def find(user: str) -> Leftovers:
        own = find_rules(acls, user) if user != WILDCARD else set()
        last = {rule for rule in own if is_open and not any(covers(each, rule.pattern) for each in remaining)}
        needed = _find_needed_denials(own - last, last | find_rules(acls, WILDCARD))
        reasons = (
            (last, f"without it, {ALLOW_EVERYONE} may open the resource to all users"),
            (needed, "without it, another ACL would allow that to any login with this name"),
        )
        kept = [f"the ACL `{line}` stays: {reason}" for rules, reason in reasons for line in describe_rules(rules)]
        own_quotas = [each for each in quotas if each[0].get("user") == user]
        return Leftovers(user, own - last - needed, [*own_quotas], kept + unknown)

    return [find(user) for user in users]


def _find_needed_denials(rules: Iterable[Rule], remaining: Iterable[Rule]) -> set[Rule]:
    allowed = [each for each in remaining if each.permission is Permission.ALLOW]
    return {
        rule for rule in rules if rule.permission is Permission.DENY and any(_overrides(rule, each) for each in allowed)
    }


def _overrides(denial: Rule, allowed: Rule) -> bool:
    """Whether a request may match both rules. Hosts are ignored, which can only keep more."""
    return (covers(denial.pattern, allowed.pattern) or covers(allowed.pattern, denial.pattern)) and (
        denial.operation in (allowed.operation, Operation.ALL, *_IMPLIED) or allowed.operation is Operation.ALL
    )


@contextmanager
def _noting_refusal(what: str, notes: list[str]) -> Iterator[None]:
    """A login may be allowed to delete users, and still be unable to read what they leave behind."""
    try:
        yield
    except (RefusedError, UnsupportedApiError) as error:
        if not (isinstance(error, RefusedError) and error.code == ErrorCode.SECURITY_DISABLED):
            notes.append(f"its {what} stay, if it has any: {error}")


def _may_be_open(client: Client) -> bool:
    """Whether a broker allows everything on resources without ACLs, or does not say."""
    try:
        with client.timeout(TIMEOUT_S):
            return any(client.map(lambda node: allows_without_acl(client, node), client.retry(client.view).nodes))
    except ClientError:
        return True
