"""`barnabas quota`: client quotas, as in `quota set user alice producer_byte_rate=10MB`."""

from __future__ import annotations

import argparse
from collections.abc import Mapping
from typing import Final

from admin.quotas import (
    KINDS,
    OF_ADDRESSES,
    OF_CLIENTS,
    QuotaSyntaxError,
    find_ineffective_names,
    format_entity,
    format_quota,
    parse_entity,
    quota,
    without_principal_type,
)
from client.errors import ClientError
from commands.arguments import add_action, add_actions, client_of, output_format, usage_error
from commands.terminal.rows import Column, Row, show, warn
from common.exits import OK

_KEYS: Final = (*OF_CLIENTS, *OF_ADDRESSES)
_COLUMNS: Final = (
    *(Column(word) for word in KINDS),
    Column("quota"),
    Column("value", is_number=True),
)
_WHOSE: Final = (
    "'user alice', 'client app', both, or 'ip 10.0.0.1'; default-user, default-client and default-ip are for all "
    "without quotas of their own"
)
_EXAMPLE: Final = "quota set user alice producer_byte_rate=10MB"
DEFAULT: Final = "<default>"
"""The name shown for the default entity."""


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    listing = add_action(actions, "list", list_quotas, "list quotas")
    listing.add_argument("words", metavar="WORD", nargs="*", help=f"the owner: {_WHOSE} (default: all)")
    change = add_action(actions, "set", set_quotas, "set quotas")
    change.add_argument(
        "words", metavar="WORD", nargs="+", help=f"the owner: {_WHOSE}; then KEY=VALUE: {', '.join(_KEYS)}"
    )
    unset = add_action(actions, "unset", unset_quotas, "remove quotas")
    unset.add_argument("words", metavar="WORD", nargs="+", help=f"the owner: {_WHOSE}; then quota keys (default: all)")


def list_quotas(options: argparse.Namespace) -> int:
    from client.quotas import describe_quotas

    entity, rest = _parse_or_exit(options)
    if rest:
        usage_error(options, f"{rest[0]}: name a user, a client or an address: {_WHOSE}")
    with client_of(options) as client:
        found = describe_quotas(client, {}, is_strict=False)
    forms = (entity, without_principal_type(entity))
    found = [(each, quotas) for each, quotas in found if any(form.items() <= each.items() for form in forms)]
    rows = [row for each, quotas in found for row in _rows(each, quotas)]
    show(sorted(rows, key=lambda row: [str(row[column.key]) for column in _COLUMNS]), _COLUMNS, output_format(options))
    warn(*(problem for each, _ in found for problem in find_ineffective_names(each)))
    return OK


def set_quotas(options: argparse.Namespace) -> int:
    from client.quotas import alter_quotas

    entity, rest = _parse_or_exit(options)
    try:
        quotas = dict(quota(word, entity) for word in rest)
    except QuotaSyntaxError as error:
        usage_error(options, str(error))
    if not entity or not quotas:
        usage_error(options, f"name an owner ({_WHOSE}) and a quota: {_EXAMPLE}")
    given, entity = entity, without_principal_type(entity)
    with client_of(options) as client:
        alter_quotas(client, entity, quotas)
    show(_rows(entity, quotas), _COLUMNS, output_format(options))
    if entity != given:
        warn(f"quotas name users without a prefix, so this one is for {entity['user']}, not {given['user']}")
    warn(*find_ineffective_names(entity))
    return OK


def unset_quotas(options: argparse.Namespace) -> int:
    from client.quotas import alter_quotas, describe_quotas

    entity, keys = _parse_or_exit(options)
    if not entity:
        usage_error(options, f"name an owner: {_WHOSE}")
    with client_of(options) as client:
        if not describe_quotas(client, entity):  # Other tools do set quotas for a name with the prefix.
            entity = without_principal_type(entity)
        present = next((quotas for _, quotas in describe_quotas(client, entity)), {})
        for key in keys:
            if key not in present:
                known = ", ".join(present) or "none"
                raise ClientError(f"There is no quota {key} of {format_entity(entity)}: there are {known}")
        if not present:
            raise ClientError(f"There are no quotas of {format_entity(entity)}")
        gone = {key: present[key] for key in keys or present}
        alter_quotas(client, entity, {}, gone)
    show(_rows(entity, gone), _COLUMNS, output_format(options))
    return OK


def _parse_or_exit(options: argparse.Namespace) -> tuple[dict[str, str | None], list[str]]:
    try:
        return parse_entity(options.words)
    except QuotaSyntaxError as error:
        usage_error(options, str(error))


def _rows(entity: Mapping[str, str | None], quotas: Mapping[str, float]) -> list[Row]:
    names = {word: entity[kind] or DEFAULT for word, kind in KINDS.items() if kind in entity}
    return [
        {**dict.fromkeys(KINDS), **names, "quota": key, "value": format_quota(value)} for key, value in quotas.items()
    ]
