"""What `group replay` and `topic replay` both print."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence

from admin.dead_letters.replay import Origin, ReplayResult, other_readers
from client.client import Client
from commands.terminal.questions import describe_names
from common.escaping import escape


def describe_readers(client: Client, group: str, topics: Sequence[str]) -> Iterator[str]:
    """Yields warnings that name every group except `group` that gets the records which are replayed to `topics`."""
    readers, read = other_readers(client, group, topics), describe_names(topics, "topic")
    if readers.certain:
        yield f"the replayed records go to all readers of {read}, including {_name_all(readers.certain)}"
    if readers.possible:
        yield f"{_name_all(readers.possible)} may also read {read}: a rebalancing group does not report its topics"


def _name_all(groups: Sequence[str]) -> str:
    return f"group {groups[0]}" if len(groups) == 1 else f"{len(groups)} groups ({', '.join(sorted(groups))})"


def describe_result[L](result: ReplayResult[L], *, is_dry_run: bool) -> str:
    if result.error is not None:
        return f"not sent: {result.error}"
    text = "would be sent" if is_dry_run else "sent"
    return f"{text} for an earlier letter" if result.origin is Origin.DUPLICATE else text


def print_message(text: str) -> None:
    sys.stdout.flush()
    print(f"barnabas: {escape(text)}", file=sys.stderr)
