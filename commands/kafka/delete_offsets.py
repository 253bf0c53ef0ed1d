"""`--delete-offsets` of consumer groups and streams groups."""

from __future__ import annotations

from collections.abc import Sequence

from client.client import Client
from client.errors import RefusedError
from client.groups import delete_offsets
from client.offsets import leaders
from commands.kafka.group_tool import partitions_of
from commands.kafka.java_errors import exception, sentence
from commands.kafka.tables import Column, lines, print_apart
from common.escaping import escape
from protocol.errors import ErrorCode


def delete_and_report(client: Client, group: str, topics: Sequence[str]) -> None:
    """Deletes a group's offsets, and prints the result for each partition. Each item of `topics` is a topic name, or a
    topic with partitions, as in `orders:0,1`.
    """
    named = [partition for topic in topics if ":" in topic for partition in partitions_of(topic)]
    whole = [topic for topic in topics if ":" not in topic]
    there = leaders(client, whole)
    unknown = [topic for topic in whole if not any(partition.topic == topic for partition in there)]
    wanted = sorted({*named, *there})
    whole_error = 0
    try:
        codes = delete_offsets(client, group, wanted) if wanted else {}
    except RefusedError as error:
        whole_error = error.code
        codes = dict.fromkeys(wanted, error.code)
    if whole_error:
        print(f"\nError: {sentence(whole_error)}")
    elif any(codes.values()):
        print("\nError: Encountered some partition-level error, see the follow-up details.")
    else:
        print(f"Request succeeded for deleting offsets from group {escape(group)}.")
    rows: list[tuple[object, ...]] = [
        (*partition, f"Error: {exception(code)}" if code else "Successful") for partition, code in codes.items()
    ]
    missing = exception(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    rows += [(topic, None, f"Error: {missing}") for topic in unknown]
    print_apart(
        lines((Column("TOPIC", 15), Column("PARTITION", 10), Column("STATUS", 15, grows=False)), sorted(rows, key=str))
    )
