"""`kafka-configs` for the passwords of users. Counterpart: ConfigCommand.alterUserScramCredentialConfigs."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from admin.connections import describe_lockouts
from client.client import Client
from client.errors import RefusedError, UnsupportedApiError
from client.users import NewPassword, alter_passwords, describe_passwords
from commands.kafka.options import UsageError
from commands.terminal.rows import warn
from common.escaping import escape
from protocol.sasl.scram import MECHANISMS, MIN_ITERATIONS

_PASSWORD: Final = re.compile(r"(?:iterations=(-?[0-9]+),)?password=(.*)", re.DOTALL)


def describe(client: Client, names: Sequence[str]) -> None:
    """Prints the SCRAM credentials of the users in `names`. An empty `names` means all users."""
    for user, mechanisms in describe_passwords(client, names).items():
        told = ", ".join(f"{mechanism}=iterations={iterations}" for mechanism, iterations in mechanisms.items())
        print(f"SCRAM credential configs for user-principal '{escape(user)}' are {told}")


def alter(client: Client, user: str, added: Mapping[str, str], deleted: Sequence[str]) -> None:
    """Sets and removes a user's SCRAM passwords.

    `added` maps each mechanism to a text such as `iterations=8192,password=secret`. `deleted` lists the mechanisms to
    remove.
    """
    if not user:
        raise UsageError("A password needs a user name; it cannot be set for the default user")
    others = [key for key in (*added, *deleted) if key not in MECHANISMS]
    if others:
        raise UsageError(f"Passwords cannot be altered together with other configs: {escape(', '.join(others))}")
    new = {MECHANISMS[key]: _password(key, text) for key, text in added.items()}
    # The change itself reports a missing permission, in Kafka's words. A controller does not describe passwords.
    with suppress(RefusedError, UnsupportedApiError):
        warn(*describe_lockouts(client, describe_passwords(client, [user]), is_deletion=not new))
    alter_passwords(client, user, new, [MECHANISMS[key] for key in deleted])


def _password(mechanism: str, text: str) -> NewPassword:
    """Parses a SCRAM credential of the form `[iterations=N,]password=P`. Error messages never contain `text`."""
    match = _PASSWORD.fullmatch(text)
    if match is None:
        raise UsageError(f"Invalid credential property {mechanism}: it must be [password=...]")
    iterations = MIN_ITERATIONS if match[1] in (None, "-1") else int(match[1])
    if iterations < MIN_ITERATIONS:
        raise UsageError(f"Iterations {iterations} is less than the minimum {MIN_ITERATIONS} required for {mechanism}")
    return NewPassword(match[2], iterations)
