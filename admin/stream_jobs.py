"""Protects stream jobs when their offsets move, for `group seek`, `group import` and the console.

Moving a job back does not move its state back, so it counts the records again. If its repartition topics moved back
too, it would get each record from there twice more: the old copy and the new one.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress

from admin.effects.offsets import Move
from admin.stream_topics import StreamTopic, find_for_group
from client.client import Client
from client.errors import ClientError
from client.groups import SHARE, committed, list_all_groups
from client.offsets import Offsets
from client.topics import topic_names
from common.listing import some_of


def leave_out_internal_topics(client: Client, group: str, now: Offsets) -> tuple[Offsets, list[str]]:
    """Returns the offsets of a group that move if the user names no topic, and a warning about the others.

    Raises ClientError if no offset is left.
    """
    read = {each.topic for each in now}
    internal = _find_internal_topics(client, group, read)
    if not internal:
        return now, []
    names = some_of(sorted(internal))
    if read == internal.keys():
        raise ClientError(f"Group {group} has offsets only in its internal topics ({names}): name the topic to move")
    inputs = {partition: offset for partition, offset in now.items() if partition.topic not in internal}
    return inputs, [f"The offsets in the internal topics of {group} stay as they are: {names}. Name one to move it."]


def warn_of_kept_state(client: Client, moves: Mapping[str, Sequence[Move]], types: Mapping[str, str]) -> list[str]:
    """Returns a warning for each stream job that may process records again after these moves."""
    repeating = [group for group in moves if types[group] != SHARE and any(map(_may_repeat, moves[group]))]
    topics = topic_names(client) if repeating else []
    warnings = []
    for group in repeating:
        if internal := _find_internal_topics(client, group, topics):
            warnings.append(_describe_kept_state(group, internal))
    return warnings


def _may_repeat(move: Move) -> bool:
    return move.rereads > 0 or not move.is_known


def _find_internal_topics(client: Client, group: str, topics: Collection[str]) -> dict[str, StreamTopic]:
    named = find_for_group(topics, group)
    if not named:
        return {}
    with suppress(ClientError):  # Without the other groups, a topic that may be this job's counts as such.
        named = find_for_group(named, group, [each.id for each in list_all_groups(client)])
    # No job commits in its own changelog, so a topic with a commit is an input that only has such a name.
    read = {each.topic for each in committed(client, group)}
    return {topic: kind for topic, kind in named.items() if kind.role != "changelog" or topic not in read}


def _describe_kept_state(group: str, internal: Mapping[str, StreamTopic]) -> str:
    changelogs = [topic for topic, kind in internal.items() if kind.role == "changelog"]
    evidence = min(changelogs or internal)
    return (
        f"Group {group} is a {internal[evidence].library} job that {'has' if changelogs else 'may have'} state (see "
        f"the topic {evidence}). Its state stays as it is, so records that it reads again will count twice. To "
        "reprocess, run the job with a new group id and a new output topic instead."
    )
