"""`barnabas user`: SCRAM users. Passwords are never taken from the command line, where others could see them."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from client.advice import command
from client.errors import ClientError
from client.name_matching import is_pattern, match_names
from commands.arguments import add_action, add_actions, add_names, client_of, output_format, usage_error
from commands.client.attempts import Attempts
from commands.terminal.questions import ask, confirm, describe_names
from commands.terminal.rows import Column, Row, show, warn
from common.escaping import escape
from common.exits import OK

if TYPE_CHECKING:
    from admin.user_leftovers import Leftovers
    from client.client import Client

_MECHANISMS: Final = ("SCRAM-SHA-256", "SCRAM-SHA-512")
_REMOVE_LEFT = "To remove them, add --with-acls"
_WITHOUT_PASSWORD = (
    "has no SCRAM password, so only its ACLs and quotas are removed. Any other login with this name, such as a "
    "certificate or a token, still works, but loses those permissions"
)
_RESULTS: Final = (Column("user"), Column("result"))


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    listing = add_action(actions, "list", list_users, "list users, their SCRAM mechanisms and who is connected")
    add_names(listing, "user", "a name, or a pattern (default: all)", count="*")

    create = add_action(actions, "create", create_user, "create a user with a password", asks=True)
    create.add_argument("--mechanism", type=str.upper, choices=_MECHANISMS, help="the mechanism (default: both)")
    password = add_action(actions, "password", change_password, "change a user's password")
    for each in (create, password):
        each.add_argument("name", metavar="USER", help="the name")
        each.add_argument(
            "--password-file",
            metavar="FILE",
            help="a file with the password in its first line; default: a prompt, or standard input",
        )
        each.add_argument("--iterations", type=int, metavar="N", help="the number of hash iterations: 4096 to 16384")

    delete = add_action(actions, "delete", delete_users, "delete users", asks=True)
    add_names(delete, "user", "a name, or a pattern", count="+")
    delete.add_argument(
        "--with-acls",
        action="store_true",
        help="also remove their ACLs and quotas; default: ask, or keep them with --yes",
    )


def list_users(options: argparse.Namespace) -> int:
    from admin.connections import list_if_permitted
    from client.users import describe_passwords

    with client_of(options) as client:
        users = describe_passwords(client)
        names = match_names(options.names, users, "user")
        found = list_if_permitted(client) if names else None
    rows: list[Row] = [{"user": name, "mechanisms": sorted(users[name])} for name in names]
    columns = [Column("user"), Column("mechanisms")]
    if found is not None:
        counts = found.count_by_user(names)
        rows = [{**row, **counts[name]._asdict()} for name, row in zip(names, rows, strict=True)]
        columns.append(Column("connections", of_row=lambda row: counts[str(row["user"])].describe(), min_width=16))
    show(rows, columns, output_format(options))
    warn(*found.gaps if found else ())
    return OK


def create_user(options: argparse.Namespace) -> int:
    from admin.user_changes import DEFAULT_MECHANISMS, check_new_name, may_be_half_created
    from client.users import describe_passwords

    check_new_name(options.name)
    with client_of(options) as client:
        present = describe_passwords(client, [options.name]).get(options.name, {})
        if may_be_half_created(present) and not options.mechanism:
            confirm(
                f"User {options.name} already exists, but has only a {DEFAULT_MECHANISMS[0]} password, as after an "
                "interrupted creation. Replace that password, and complete the user?",
                options.yes,
            )
        elif present:
            change = command("user", "password", names=[options.name])
            raise ClientError(f"User {options.name} already exists: `{change}` changes its password")
        _set_password(client, options, [options.mechanism] if options.mechanism else DEFAULT_MECHANISMS)
    show([{"user": options.name, "result": "created"}], _RESULTS, output_format(options))
    if options.name.startswith("User:"):
        warn(f"the prefix is part of this user's name, so the ACLs of the principal {options.name} do not apply to it")
    return OK


def change_password(options: argparse.Namespace) -> int:
    from admin.connections import describe_lockouts
    from admin.revocation import check_not_built_in, describe_open_sessions
    from client.users import describe_passwords

    with client_of(options) as client:
        users = describe_passwords(client)
        (name,) = match_names([options.name], users, "user")
        check_not_built_in(client, name)
        warn(*describe_lockouts(client, [name]), *describe_open_sessions(client))
        _set_password(client, options, sorted(users[name]))
    show([{"user": name, "result": "has a new password"}], _RESULTS, output_format(options))
    return OK


def delete_users(options: argparse.Namespace) -> int:
    from admin.connections import describe_lockouts
    from admin.revocation import check_not_built_in
    from admin.user_changes import delete_user
    from admin.user_leftovers import find_leftovers
    from client.users import describe_passwords

    attempts = Attempts()
    with client_of(options) as client:
        users = describe_passwords(client)
        # Only an exact name selects a user without a password, because certificates and tokens have such users too.
        absent = [each for each in options.names if each not in users and not is_pattern(each)]
        left = [each for each in find_leftovers(client, absent) if each.describe()] if absent else []
        if left and not options.with_acls:
            raise ClientError(f"There is no user {left[0].user}, but that name has ACLs or quotas. {_REMOVE_LEFT}")
        without_password = {each.user for each in left}
        wanted = [each for each in options.names if each not in without_password]
        with_password = match_names(wanted, users, "user") if wanted else []
        names = sorted({*with_password, *without_password})
        warn(*describe_lockouts(client, with_password, is_deletion=True))
        warn(*(f"{name} {_WITHOUT_PASSWORD}" for name in sorted(without_password)))
        removed = _choose_leftovers(find_leftovers(client, names), is_agreed=True) if options.with_acls else {}
        confirm(f"Delete {describe_names(names, 'user')}?", options.yes)
        # With --yes alone they stay: a script may delete a user and create it again, and expect the same access.
        if not (options.with_acls or options.yes):
            removed = _choose_leftovers(find_leftovers(client, names), is_agreed=False)

        def delete(name: str) -> list[dict[str, str]]:
            check_not_built_in(client, name)
            delete_user(client, name, users.get(name, ()), removed.get(name))
            return [{"user": name, "result": "deleted" if name in users else "ACLs and quotas removed"}]

        rows = attempts.run_each(client, delete, names)
    show(rows, _RESULTS, output_format(options))
    return attempts.code


def _choose_leftovers(leftovers: list[Leftovers], *, is_agreed: bool) -> dict[str, Leftovers]:
    """Lists the users' ACLs and quotas, and returns those that are to be removed, by user."""
    lines = [f"{each.user}: {line}" for each in leftovers for line in each.describe()]
    for line in lines:
        print(escape(line), file=sys.stderr)
    warn(*(f"{each.user}: {reason}" for each in leftovers for reason in each.kept))
    question = "Remove the listed ACLs and quotas too? Otherwise they apply to any other login with the same name."
    return {each.user: each for each in leftovers} if lines and (is_agreed or ask(question)) else {}


def _set_password(client: Client, options: argparse.Namespace, mechanisms: Iterable[str]) -> None:
    from admin.user_changes import set_passwords
    from client.users import NewPassword
    from protocol.sasl.scram import MAX_ITERATIONS, MIN_ITERATIONS

    iterations = MIN_ITERATIONS if options.iterations is None else options.iterations
    if not MIN_ITERATIONS <= iterations <= MAX_ITERATIONS:
        usage_error(options, f"--iterations {iterations}: it must be {MIN_ITERATIONS} to {MAX_ITERATIONS}")
    new = NewPassword(_password(options.password_file, options.name), iterations)
    set_passwords(client, options.name, dict.fromkeys(mechanisms, new))


def _password(file: str | None, user: str) -> str:
    """Reads a password from a file, the terminal or a pipe. Raises ClientError if that fails."""
    from commands.secret_files import parse_password, read_password

    if file is not None:
        password = read_password(file)
    elif sys.stdin.isatty():
        from getpass import getpass

        from commands.terminal.keys import preserve_terminal_mode

        with preserve_terminal_mode(sys.stdin.fileno()):
            password = getpass(f"New password of {user}: ")
            if getpass("Once more: ") != password:
                raise ClientError("The passwords do not match. Nothing was changed.")
    else:
        password = parse_password(sys.stdin.readline(), "standard input")
    return password
