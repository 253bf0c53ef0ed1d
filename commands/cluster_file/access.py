"""Plans the users, quotas and ACLs of a cluster file."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Final

from admin.acl_syntax import kind_word, name_word, operation_word
from admin.connections import describe_lockouts
from admin.ineffective_acls import AclChecker
from admin.logins import has_logins
from admin.quotas import find_ineffective_names, format_entity, format_quota
from admin.revocation import check_not_built_in
from admin.user_changes import set_passwords
from client.acls import EVERYTHING, Entry, Pattern, create_all_acls, describe_acls
from client.client import Client
from client.cluster import check_cluster_permission
from client.errors import RefusedError
from client.quotas import alter_quotas, describe_quotas
from client.users import NewPassword, describe_passwords
from commands.cluster_file.changes import Change, Plan
from commands.cluster_file.declarations import Acls, Quotas, User
from commands.cluster_file.history import acls_digest, user_digest
from common.listing import some_of
from config import authorizer
from protocol.acls import WILDCARD, Operation, Permission, ResourceType
from protocol.errors import ErrorCode
from protocol.sasl.scram import MECHANISMS, MIN_ITERATIONS

ACLS_PER_REQUEST: Final = 10_000
"""The most ACLs that a controller accepts in one request."""
_FIRST, _SECOND = sorted(MECHANISMS)
HALF_CREATED: Final = {_FIRST: MIN_ITERATIONS + 1}
"""The SCRAM credentials of a user whose creation was interrupted, as {mechanism: iteration count}.

By default, a new user gets a credential for each of the two SCRAM mechanisms, in two requests. If a run is interrupted
between the requests, the next run must add the second credential. But some users have only one credential on purpose,
and must stay unchanged. So the first request uses an unusual iteration count, which marks the user as half created.
"""


def plan_users(client: Client, users: Mapping[str, User], plan: Plan, *, updates_passwords: bool) -> None:
    existing, count = describe_passwords(client) if users else {}, len(plan.changes)
    passwords: list[Callable[[], None]] = []
    for name, user in users.items():
        present = existing.get(name, {})
        iterations = {each: MIN_ITERATIONS for each in user.mechanisms if each not in present}
        if not user.mechanisms and present in ({}, HALF_CREATED):
            iterations = {**({} if present else HALF_CREATED), _SECOND: MIN_ITERATIONS}
        change = Change("user", name, "create", new=", ".join(iterations))
        if present:
            change = Change("user", name, "mechanisms", ", ".join(present), ", ".join(sorted(present | iterations)))
        if iterations and not plan.add_missing(user_digest(name, user), change):
            continue
        if present and updates_passwords:
            plan.add(Change("user", name, "password"))
            iterations |= present
        with plan.checking(user.place, f"user {name}"):
            if present and updates_passwords:
                check_not_built_in(client, name)
            if iterations:
                passwords.append(partial(_set_password, client, name, user.read_password(), iterations))
    if updates_passwords:
        plan.warnings += describe_lockouts(client, users.keys() & existing.keys())
    if passwords:
        plan.steps.append(partial(client.gather, *passwords))
    if len(plan.changes) > count:
        with plan.checking(next(iter(users.values())).place, "users"):
            check_cluster_permission(client, Operation.ALTER)


def _set_password(client: Client, name: str, password: str, iterations: Mapping[str, int]) -> None:
    set_passwords(client, name, {mechanism: NewPassword(password, count) for mechanism, count in iterations.items()})


def plan_quotas(client: Client, wanted: Sequence[Quotas], plan: Plan) -> None:
    found = describe_quotas(client, {}, is_strict=False) if wanted else []
    existing = {frozenset(entity.items()): values for entity, values in found}
    changes: list[Quotas] = []
    for place, entity, values in wanted:
        present = existing.get(frozenset(entity.items()), {})
        changed = {key: value for key, value in values.items() if present.get(key) != value}
        for key, value in changed.items():
            old = str(format_quota(present[key])) if key in present else None
            plan.add(Change("quota", format_entity(entity), key, old, str(format_quota(value))))
        if changed:
            plan.warnings += [f"{place}: {each}" for each in find_ineffective_names(entity)]
            changes.append(Quotas(place, entity, changed))

    def validate(change: Quotas) -> Callable[[], object]:
        place, entity, values = change
        with plan.checking(place, f"quota of {format_entity(entity)}"):
            alter_quotas(client, entity, values, validate_only=True)
        return partial(alter_quotas, client, entity, values)

    if changes:
        plan.steps.append(partial(client.gather, *client.map(validate, changes)))


def existing_acls(client: Client) -> dict[Pattern, list[Entry]] | None:
    """Returns all ACLs of the cluster, or None if it has no authorizer."""
    try:
        return describe_acls(client, EVERYTHING)
    except RefusedError as error:
        if error.code != ErrorCode.SECURITY_DISABLED:
            raise
        return None


def plan_acls(
    client: Client, wanted: Sequence[Acls], users: Collection[str], plan: Plan, running_brokers: Sequence[int] | None
) -> None:
    if not (wanted or users):
        return
    if (existing := existing_acls(client)) is None:
        if wanted:
            _plan_without_authorizer(client, wanted, plan, running_brokers)
        return
    known = set(_pairs(existing))
    plan.undeclared += _further_acls(known, wanted, users)
    missing: list[tuple[Pattern, Entry]] = []
    checker = AclChecker(client)
    for line in wanted:
        for pattern, entries in line.entries.items():
            new = [each for each in entries if (pattern, each) not in known]
            if new and plan.add_missing(acls_digest(line), _acl_change(pattern, new)):
                known.update(_pairs({pattern: new}))
                missing += _pairs({pattern: new})
                with plan.checking(line.place, "ACL"):
                    checker.check({pattern: new})
    if missing:
        with plan.checking(wanted[0].place, "ACLs"):
            check_cluster_permission(client, Operation.ALTER)
        plan.steps += [partial(create_all_acls, client, each) for each in acl_batches(missing)]


def _plan_without_authorizer(
    client: Client, wanted: Sequence[Acls], plan: Plan, running_brokers: Sequence[int] | None
) -> None:
    """Skips the ACLs on a cluster without logins, such as a laptop's. Elsewhere, users would get too much access."""
    plan.missing.update(map(acls_digest, wanted))
    if has_logins(client, running_brokers or sorted(client.retry(client.view).nodes)):
        plan.problems.append(
            f"{wanted[0].place}: the ACLs cannot be stored: clients log in, but the cluster has no authorizer, so "
            f"every user may do everything. Set authorizer.class.name={authorizer.STANDARD} and super.users on all "
            "nodes, or remove the ACLs from the file"
        )
    else:
        plan.skipped.append("the ACLs are not stored: the cluster has no authorizer, so everybody may do everything")


def acl_batches(acls: Sequence[tuple[Pattern, Entry]]) -> Iterator[dict[Pattern, list[Entry]]]:
    """Splits ACLs into batches that each fit in one request. The order is chosen so that the caller can safely stop
    after any batch.

    Deny entries come before allow entries. ACLs on the cluster resource can lock this client out, so they come last.
    """
    ordered = sorted(acls, key=lambda acl: (acl[0].type is ResourceType.CLUSTER, acl[1].permission is Permission.ALLOW))
    for end in reversed(range(len(ordered), 0, -ACLS_PER_REQUEST)):
        batch: dict[Pattern, list[Entry]] = {}
        for pattern, entry in ordered[max(0, end - ACLS_PER_REQUEST) : end]:
            batch.setdefault(pattern, []).append(entry)
        yield batch


def _further_acls(existing: set[tuple[Pattern, Entry]], wanted: Sequence[Acls], users: Collection[str]) -> list[str]:
    declared = {pair for line in wanted for pair in _pairs(line.entries)}
    principals = {f"User:{name}" for name in users} | {entry.principal for _, entry in declared}
    further: dict[str, list[object]] = {}
    for pattern, entry in sorted(existing - declared):
        if entry.principal in principals:
            further.setdefault(entry.principal, []).append(_acl_change(pattern, [entry]).new)
    return [
        f"{principal} keeps ACLs that are not in the file: {some_of(acls)}; `barnabas acl remove` deletes them"
        for principal, acls in further.items()
    ]


def _pairs(acls: Mapping[Pattern, Sequence[Entry]]) -> list[tuple[Pattern, Entry]]:
    return [(pattern, entry) for pattern, entries in acls.items() for entry in entries]


def _acl_change(pattern: Pattern, entries: Sequence[Entry]) -> Change:
    principal, host, _, permission = entries[0]
    operations = ",".join(operation_word(each.operation) for each in entries)
    text = f"{permission.name.lower()} {operations} {kind_word(pattern)} {name_word(pattern)}"
    return Change("acl", principal, "create", new=text if host == WILDCARD else f"{text} from {host}")
