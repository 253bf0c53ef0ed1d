"""`barnabas topic protect` and `unprotect`: whether clients can delete a topic's records."""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence
from contextlib import suppress

from admin import protection
from client.client import Client
from client.errors import RefusedError, UnreachableError
from commands.arguments import output_format
from commands.client.attempts import Attempts
from commands.terminal.rows import Column, show

_COLUMNS = (Column("topic"), Column("result"))


def protect(client: Client, names: Sequence[str], options: argparse.Namespace) -> int:
    brokers = protection.require_all_brokers(client)
    inherited = protection.read_inherited(client, names, brokers)
    attempts = Attempts()
    done = _report_errors(names, protection.protect_topics(client, inherited), attempts)
    protection.await_protection(client, done, brokers, is_protected=True)
    rows = [{"topic": name, "result": "protected", "stored": inherited[name]} for name in done]
    show(rows, (*_COLUMNS, Column("stored", "settings stored", is_message=True)), output_format(options))
    return attempts.code


def unprotect(client: Client, names: Sequence[str], options: argparse.Namespace) -> int:
    """Works while brokers are down, because a repair may need it."""
    attempts = Attempts()
    done = _report_errors(names, protection.unprotect_topics(client, names), attempts)
    with suppress(UnreachableError):  # A broker that has not heard of it only keeps refusing.
        protection.await_protection(client, done, client.retry(client.view).nodes, is_protected=False)
    show([{"topic": name, "result": "unprotected"} for name in done], _COLUMNS, output_format(options))
    return attempts.code


def _report_errors(names: Sequence[str], errors: Mapping[str, RefusedError], attempts: Attempts) -> list[str]:
    """Prints the errors, and returns the other topics."""
    for name, error in errors.items():
        attempts.fail(name, error)
    return [name for name in names if name not in errors]
