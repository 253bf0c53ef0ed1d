"""Creates and deletes SCRAM users, and changes their passwords.

Kafka changes only one password of a user in a request, so each of these takes several. A failure says which are done.
They are ordered so that repeating the action completes it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from admin.acl_rules import build_acls
from admin.user_leftovers import Leftovers
from client.acls import delete_all_acls
from client.advice import shell_quote
from client.client import Client
from client.errors import ClientError, RefusedError, UnreachableError
from client.quotas import alter_quotas
from client.users import NewPassword, alter_passwords
from protocol.acls import WILDCARD, ResourceType
from protocol.errors import ErrorCode
from protocol.sasl.scram import MECHANISMS

DEFAULT_MECHANISMS: Final = ("SCRAM-SHA-256", "SCRAM-SHA-512")
"""The mechanisms of a new user, in the order in which their passwords are set."""


class _Step(NamedTuple):
    text: str
    run: Callable[[], None]
    is_optional: bool = False
    """Whether the later steps run although the cluster refuses this one."""
    remedy: str | None = None
    """What to do if this step fails, if the same login cannot repeat it."""


def check_new_name(name: str) -> None:
    """Raises ClientError for the one name that ACLs cannot tell from other users."""
    if name == WILDCARD:
        raise ClientError(f"A user cannot be named {WILDCARD}, because User:{WILDCARD} means everybody in ACLs")


def may_be_half_created(mechanisms: Collection[str]) -> bool:
    """Whether a user has what an interrupted creation leaves. It may also have been created like that on purpose."""
    return list(mechanisms) == [DEFAULT_MECHANISMS[0]]


def set_passwords(client: Client, user: str, passwords: Mapping[str, NewPassword]) -> None:
    """Sets the user's password for each mechanism. Raises ClientError."""

    def make_step(mechanism: str) -> _Step:
        new = {MECHANISMS[mechanism]: passwords[mechanism]}
        return _Step(f"setting the {mechanism} password", partial(alter_passwords, client, user, new))

    _run_steps([make_step(each) for each in _order_mechanisms(client, user, passwords)])


def delete_user(client: Client, user: str, mechanisms: Iterable[str], leftovers: Leftovers | None) -> None:
    """Deletes the user's passwords, and its `leftovers`. Raises ClientError.

    The passwords come last, because a user without any is no longer shown. Only the ACLs that the client needs in order
    to delete its own login come after them.
    """
    rules = set(leftovers.rules) if leftovers else set()
    is_own = client.scram_login is not None and client.scram_login.name == user
    needed = {each for each in rules if is_own and each.pattern.type is ResourceType.CLUSTER}
    steps = []
    if leftovers and leftovers.quotas:
        steps.append(_Step("removing the quotas", partial(_remove_quotas, client, leftovers), is_optional=True))
    if others := rules - needed:
        remove = partial(delete_all_acls, client, build_acls(others, user))
        steps.append(_Step("removing the ACLs", remove, is_optional=True))
    for each in _order_mechanisms(client, user, mechanisms):
        steps.append(_Step(f"deleting the {each} password", partial(_delete_password, client, user, each)))
    if needed:
        remove = partial(delete_all_acls, client, build_acls(needed, user))
        repeat = f"barnabas user delete --with-acls -- {shell_quote(user)}"
        remedy = f"This login is deleted, so another administrator must complete it with `{repeat}`"
        steps.append(_Step("removing the ACLs on the cluster", remove, remedy=remedy))
    _run_steps(steps)


def _order_mechanisms(client: Client, user: str, mechanisms: Iterable[str]) -> list[str]:
    """Puts the client's own password last, because changing it may close the connection."""
    login = client.scram_login
    own = login.mechanism.name if login is not None and login.name == user else None
    return sorted(mechanisms, key=lambda each: (each == own, each))


def _remove_quotas(client: Client, leftovers: Leftovers) -> None:
    for entity, values in leftovers.quotas:
        alter_quotas(client, entity, {}, values)


def _delete_password(client: Client, user: str, mechanism: str) -> None:
    try:
        alter_passwords(client, user, {}, [MECHANISMS[mechanism]])
    except RefusedError as error:
        if error.code != ErrorCode.RESOURCE_NOT_FOUND:  # An attempt that timed out may have deleted it.
            raise


def _run_steps(steps: Sequence[_Step]) -> None:
    """Raises the last error, whose message then also says what is done."""
    done: list[_Step] = []
    unknown: list[_Step] = []
    failure: ClientError | None = None
    for step in steps:
        try:
            step.run()
        except ClientError as error:
            failure = error
            if error.is_outcome_unknown:
                unknown.append(step)
            if unknown or not (step.is_optional and isinstance(error, RefusedError)):
                break
        else:
            done.append(step)
    if failure is None:
        return
    if len(steps) > 1 and (done or unknown):
        left = [each for each in steps if each not in done and each not in unknown]
        sentences = []
        for label, some in (("Done", done), ("Unknown", unknown), ("Not done", left)):
            if some:
                texts = ", ".join(each.text for each in some)
                sentences.append(f"{label}: {texts}")
        if step.remedy is not None:
            sentences.append(step.remedy)
        elif unknown or isinstance(failure, UnreachableError):
            sentences.append("Repeat the action to complete it")
        failure.args = (". ".join([str(failure).removesuffix("."), *sentences]),)
        failure.is_partly_done = bool(done)
    raise failure
