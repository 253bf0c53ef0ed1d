"""`barnabas explain`: explains the state of a group, a partition or a transaction."""

from __future__ import annotations

import argparse
import re
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from commands.arguments import add_action, add_actions, add_names, client_of, output_format, usage_error
from commands.client.doctor import add_nodes
from commands.terminal.rows import OutputMode
from common.escaping import escape
from common.exits import OK
from common.times import now_ms

if TYPE_CHECKING:
    import msgspec

    from admin.diagnosis.node_pages import NodePages
    from client.client import Client
    from protocol.ids import TopicPartition

_PARTITION: Final = re.compile(r"(.+)[-:/](\d+)", re.ASCII)


def add(parser: argparse.ArgumentParser) -> None:
    kinds = add_actions(parser)
    for kind, metavar, text, run in (
        ("group", "GROUP", "explain its last rebalance, its state and its lag", group),
        (
            "partition",
            "TOPIC-NUMBER",
            "explain which replicas are not in sync, and why its offsets do not move",
            partition,
        ),
        (
            "transaction",
            "TRANSACTIONAL_ID",
            "explain why it has not ended, and which consumers wait for it",
            transaction,
        ),
    ):
        each = add_action(kinds, kind, run, text, has_rows=False)
        add_names(each, kind, "its name", name="name", metavar=metavar)
        add_nodes(each)


def group(options: argparse.Namespace) -> int:
    from admin.diagnosis.explain import group as explaining
    from admin.diagnosis.explain.group_sentences import sentences

    with client_of(options) as client:
        facts = explaining.collect_facts(client, options.name, now_ms(), _pages(options, client))
    return _print_explanation(options, facts, sentences(facts))


def partition(options: argparse.Namespace) -> int:
    from admin.diagnosis.explain import partition as explaining

    wanted = partition_of(options)
    with client_of(options) as client:
        facts = explaining.collect_facts(client, wanted, now_ms(), _pages(options, client))
    return _print_explanation(options, facts, explaining.sentences(facts))


def transaction(options: argparse.Namespace) -> int:
    from admin.diagnosis.explain import transaction as explaining

    with client_of(options) as client:
        facts = explaining.collect_facts(client, options.name, now_ms())
    return _print_explanation(options, facts, explaining.sentences(facts))


def partition_of(options: argparse.Namespace) -> TopicPartition:
    """Parses the command's TOPIC-PARTITION argument.

    Topic names may contain dashes, so the last dash is the separator.
    """
    from protocol.ids import TopicPartition

    found = _PARTITION.fullmatch(options.name)
    if found is None:
        usage_error(options, f"{escape(options.name)} is not a partition: write it as TOPIC-NUMBER, such as orders-0")
    return TopicPartition(found[1], int(found[2]))


def _pages(options: argparse.Namespace, client: Client) -> NodePages:
    from admin.diagnosis.node_pages import NodePages
    from client.addresses import parse_addresses

    return NodePages(client, parse_addresses(options.metrics) if options.metrics else [])


def _print_explanation(options: argparse.Namespace, facts: msgspec.Struct, sentences: Iterable[str]) -> int:
    if output_format(options) is OutputMode.JSON:
        import msgspec

        document = {**msgspec.to_builtins(facts), "explanation": list(sentences)}
        print(msgspec.json.encode(document).decode())
    else:
        for sentence in sentences:
            print(escape(sentence))
    return OK
