"""`barnabas acl`: lists, adds and removes ACLs. Example: `acl allow User:alice read,write topic orders`."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable, Mapping
from typing import Final

from admin.acl_syntax import AclSpec, AclSyntaxError, entries, kind_word, matches_spec, name_word, operation_word, parse
from admin.ineffective_acls import AclChecker
from client.acls import EVERYTHING, Entry, Pattern, create_acls, delete_acls, describe_acls
from client.advice import command
from client.client import Client
from client.errors import ClientError
from commands.arguments import add_action, add_actions, client_of, output_format, usage_error
from commands.client.attempts import Attempts
from commands.terminal.questions import confirm
from commands.terminal.rows import Column, Row, show, warn
from common.exits import OK
from protocol.acls import Permission

_WORDS: Final = (
    "a user (User:alice, or User:* for everybody), then operations (read,write), then a resource (topic orders, "
    "group 'readers-*', transactional-id tx-1, cluster)"
)


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    for name, text in (
        ("allow", "allow a user operations on a resource"),
        ("deny", "deny a user operations on a resource, even if another ACL allows them"),
    ):
        new = add_action(actions, name, _run_create, text)
        new.set_defaults(permission=name)
        new.add_argument("words", metavar="WORD", nargs="+", help=_WORDS)
        new.add_argument("--from", dest="host", metavar="ADDRESS", default="*", help="only from this host")
    listing = add_action(actions, "list", _run_list, "list ACLs")
    listing.add_argument("words", metavar="WORD", nargs="*", help=f"only ACLs that match {_WORDS}")
    remove = add_action(actions, "remove", _run_remove, "remove ACLs", asks=True)
    remove.add_argument(
        "words", metavar="WORD", nargs="+", help=f"the ACLs that match {_WORDS}; any part may be left out"
    )
    remove.add_argument("--only-deny", action="store_true", help="keep the ACLs that allow something")


def _run_create(options: argparse.Namespace) -> int:
    try:
        wanted = entries(parse(options.words), Permission[options.permission.upper()], options.host)
    except AclSyntaxError as error:
        usage_error(options, str(error))
    attempts = Attempts()
    with client_of(options) as client:
        AclChecker(client).check(wanted)

        def create(pattern: Pattern) -> list[Pattern]:
            create_acls(client, pattern, wanted[pattern])
            return [pattern]

        created = attempts.run_each(client, create, wanted, lambda pattern: pattern.name or "")
    show(_rows({pattern: wanted[pattern] for pattern in created}), _COLUMNS, output_format(options))
    return attempts.code


def _run_list(options: argparse.Namespace) -> int:
    wanted = _parse_spec(options)
    with client_of(options) as client:
        found = _find_acls(client, wanted, with_wider=True)
        idle = AclChecker(client).find_problems(found)
    show(_rows(found), _COLUMNS, output_format(options))
    warn(*(f"Some of them have no effect: {problem}" for problem in idle))
    return OK


def _parse_spec(options: argparse.Namespace) -> AclSpec:
    try:
        return parse(options.words)
    except AclSyntaxError as error:
        usage_error(options, str(error))


def _find_acls(
    client: Client, wanted: AclSpec, *, with_wider: bool, only_deny: bool = False
) -> dict[Pattern, list[Entry]]:
    """Returns the cluster's ACLs that match the filter `wanted`, grouped by resource pattern."""
    found = {
        pattern: [
            entry
            for entry in entries
            if matches_spec(wanted, pattern, entry, with_wider=with_wider)
            and (entry.permission is Permission.DENY or not only_deny)
        ]
        for pattern, entries in describe_acls(client, EVERYTHING).items()
    }
    return {pattern: entries for pattern, entries in found.items() if entries}


def _run_remove(options: argparse.Namespace) -> int:
    wanted = _parse_spec(options)
    with client_of(options) as client:
        found = _find_acls(client, wanted, with_wider=False, only_deny=options.only_deny)
        if not found:
            raise ClientError(f"There is no such ACL. `{command('acl', 'list')}` lists the ACLs.")
        show(_rows(found), _COLUMNS, output_format(options))
        sys.stdout.flush()
        count = sum(map(len, found.values()))
        confirm("Remove this ACL?" if count == 1 else f"Remove these {count} ACLs?", options.yes)
        client.map_by_key(lambda pattern: delete_acls(client, pattern, found[pattern]), found)
    return OK


_COLUMNS: Final = (
    Column("permission"),
    Column("principal", "who"),
    Column("operation"),
    Column("kind", "resource"),
    Column("name"),
    Column("host", "from", is_message=True),
)


def _rows(acls: Mapping[Pattern, Iterable[Entry]]) -> list[Row]:
    rows: list[Row] = [
        {
            "permission": entry.permission.name.lower(),
            "principal": entry.principal,
            "operation": operation_word(entry.operation),
            "kind": kind_word(pattern),
            "name": name_word(pattern),
            "host": entry.host,
        }
        for pattern, entries in acls.items()
        for entry in entries
    ]
    return sorted(rows, key=lambda row: [row[key] for key in ("principal", "kind", "name", "operation", "permission")])
