"""Plans the users, quotas and ACLs of a cluster file."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from admin.acl_syntax import kind_word, name_word, operation_word
from admin.ineffective_acls import check_acls
from admin.quotas import find_ineffective_names, format_entity, format_quota
from client.acls import EVERYTHING, Entry, Pattern, create_all_acls, describe_acls
from client.client import Client
from client.cluster import check_cluster_permission
from client.errors import RefusedError
from client.quotas import alter_quotas, describe_quotas
from client.users import NewPassword, alter_passwords, describe_passwords
from commands.cluster_file.changes import Change, Plan
from commands.cluster_file.declarations import Acls, Quotas, User
from protocol.acls import WILDCARD, Operation
from protocol.errors import ErrorCode
from protocol.sasl.scram import MECHANISMS, MIN_ITERATIONS

_FIRST, _SECOND = sorted(MECHANISMS)
HALF_CREATED: Final = {_FIRST: MIN_ITERATIONS + 1}
"""Each mechanism takes a request. The unusual iteration count tells a user whose creation was interrupted from one who
was given a single mechanism on purpose, and who must not get a second password."""


def plan_users(client: Client, users: Mapping[str, User], plan: Plan, *, updates_passwords: bool) -> None:
    existing, count = describe_passwords(client) if users else {}, len(plan.changes)
    for name, user in users.items():
        present = existing.get(name, {})
        iterations = {each: MIN_ITERATIONS for each in user.mechanisms if each not in present}
        if not user.mechanisms and present in ({}, HALF_CREATED):
            iterations = {**({} if present else HALF_CREATED), _SECOND: MIN_ITERATIONS}
        if not present:
            plan.add(Change("user", name, "create", new=", ".join(iterations)))
        elif iterations:
            plan.add(Change("user", name, "mechanisms", ", ".join(present), ", ".join(sorted(present | iterations))))
        if present and updates_passwords:
            plan.add(Change("user", name, "password"))
            iterations |= present
        with plan.checking(user.place, f"user {name}"):
            password = user.read_password() if iterations else ""
            for each, number in iterations.items():
                new = {MECHANISMS[each]: NewPassword(password, number)}
                plan.steps.append(partial(alter_passwords, client, name, new))
    if len(plan.changes) > count:
        with plan.checking(next(iter(users.values())).place, "users"):
            check_cluster_permission(client, Operation.ALTER)


def plan_quotas(client: Client, wanted: Sequence[Quotas], plan: Plan) -> None:
    found = describe_quotas(client, {}, is_strict=False) if wanted else []
    existing = {frozenset(entity.items()): values for entity, values in found}
    for place, entity, values in wanted:
        present = existing.get(frozenset(entity.items()), {})
        changed = {key: value for key, value in values.items() if present.get(key) != value}
        for key, value in changed.items():
            old = str(format_quota(present[key])) if key in present else None
            plan.add(Change("quota", format_entity(entity), key, old, str(format_quota(value))))
        if changed:
            plan.warnings += [f"{place}: {each}" for each in find_ineffective_names(entity)]
            with plan.checking(place, f"quota of {format_entity(entity)}"):
                alter_quotas(client, entity, changed, validate_only=True)
            plan.steps.append(partial(alter_quotas, client, entity, changed))


def existing_acls(client: Client) -> dict[Pattern, list[Entry]] | None:
    """Returns None if the cluster has no authorizer."""
    try:
        return describe_acls(client, EVERYTHING)
    except RefusedError as error:
        if error.code != ErrorCode.SECURITY_DISABLED:
            raise
        return None


def plan_acls(client: Client, wanted: Sequence[Acls], plan: Plan) -> None:
    """All ACLs go into one request: an allow must not be stored without its deny, and one may lock this client out."""
    if not wanted:
        return
    if (existing := existing_acls(client)) is None:
        plan.warnings.append("the ACLs are not stored: the cluster has no authorizer, so everybody may do everything")
        return
    known = {(pattern, entry) for pattern, entries in existing.items() for entry in entries}
    missing: dict[Pattern, list[Entry]] = {}
    for place, acls in wanted:
        for pattern, entries in acls.items():
            if new := [each for each in entries if (pattern, each) not in known]:
                known.update((pattern, each) for each in new)
                missing.setdefault(pattern, []).extend(new)
                plan.add(_acl_change(pattern, new))
                with plan.checking(place, "ACL"):
                    check_acls(client, {pattern: new})
    if missing:
        with plan.checking(wanted[0].place, "ACLs"):
            check_cluster_permission(client, Operation.ALTER)
        plan.steps.append(partial(create_all_acls, client, missing))


def _acl_change(pattern: Pattern, entries: Sequence[Entry]) -> Change:
    principal, host, _, permission = entries[0]
    operations = ",".join(operation_word(each.operation) for each in entries)
    text = f"{permission.name.lower()} {operations} {kind_word(pattern)} {name_word(pattern)}"
    return Change("acl", principal, "create", new=text if host == WILDCARD else f"{text} from {host}")
