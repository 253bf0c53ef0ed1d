"""`barnabas cluster elect`: runs preferred or unclean leader elections."""

from __future__ import annotations

import argparse
from collections.abc import Collection

from client.client import Client
from client.elections import PREFERRED, UNCLEAN, elect_leaders, find_led_by_others
from client.errors import UnreachableError
from client.offsets import leaders
from client.topics import Partition, all_topics
from commands.arguments import client_of, output_format, usage_error
from commands.client.attempts import Attempts
from commands.client.partitions import partitions_in
from commands.terminal.questions import confirm, describe_names
from commands.terminal.rows import Column, note, show
from protocol.ids import TopicPartition

_COLUMNS = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("before", "led by", is_number=True),
    Column("leader", "is led by", is_number=True),
)


def run(options: argparse.Namespace) -> int:
    if options.unclean and not options.names:
        usage_error(options, "--unclean loses records: name the partitions, as TOPIC or TOPIC:0,1")
    attempts = Attempts()
    with client_of(options) as client:
        others = _leaderless(client, options) if options.unclean else find_led_by_others(client, options.names)
        kind = UNCLEAN if options.unclean else PREFERRED
        elected, refused = elect_leaders(client, others, kind) if others else ([], {})
        now = client.retry(lambda: _new_leaders(client, elected)) if options.unclean else {}
    for partition, error in refused.items():
        who = "no broker can lead" if options.unclean else f"broker {others[partition].replicas[0]} cannot lead"
        attempts.fail(f"{partition}: {who}", error)
    rows = [
        {
            "topic": each.topic,
            "partition": each.partition,
            "before": others[each].leader,
            "leader": now.get(each, others[each].replicas[0]),
        }
        for each in sorted(elected)
    ]
    show(rows, _COLUMNS, output_format(options))
    if not rows and not refused:
        leader = "a leader" if options.unclean else "its preferred leader"
        note(f"No election was needed: each partition has {leader}.", output_format(options))
    return attempts.code


def _leaderless(client: Client, options: argparse.Namespace) -> dict[TopicPartition, Partition]:
    """Returns the leaderless partitions among those given on the command line.

    If there are any, the user is first asked to confirm an unclean election, which can lose records.
    """
    wanted = partitions_in(client, options.names)
    found = {
        partition: each
        for topic in all_topics(client)
        for each in topic.partitions
        if each.leader is None and (partition := TopicPartition(topic.name, each.number)) in wanted
    }
    if found:
        which = describe_names([str(each) for each in found], "partition")
        confirm(f"Elect out-of-sync replicas as leaders of {which}? Records that they lack are lost.", options.yes)
    return found


def _new_leaders(client: Client, partitions: Collection[TopicPartition]) -> dict[TopicPartition, int]:
    """Returns the leader of each partition after an election.

    Raises UnreachableError if the broker's metadata does not show a leader for every partition yet.
    """
    there = leaders(client, {each.topic for each in partitions})
    found = {each: leader for each in partitions if (leader := there.get(each)) is not None}
    if len(found) < len(partitions):
        raise UnreachableError("The new leaders are not known yet")
    return found
