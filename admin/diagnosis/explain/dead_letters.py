"""Explains the state of a share group's dead letter topic, including anything that keeps records from reaching it."""

from __future__ import annotations

from collections.abc import Iterator

from admin.dead_letters.topics import DeadLetterTopic, check_topic, topics_of_groups
from client.client import Client
from client.errors import RefusedError, UnsupportedApiError
from client.groups import Group


def collect_facts(client: Client, group: Group) -> DeadLetterTopic | None:
    """Checks a group's dead letter topic.

    Returns None if the group has none, or the user may not see the group's settings.
    """
    try:
        name = topics_of_groups(client, [group.id]).get(group.id)
    except RefusedError, UnsupportedApiError:
        return None
    return None if name is None else check_topic(client, name)


def sentences(found: DeadLetterTopic) -> Iterator[str]:
    if found.obstacle is not None:
        yield f"It archives records without dead letters, because {found.obstacle}."
    elif found.problem is not None:
        yield f"It loses dead letters, because {found.problem}."
    elif found.refusal is not None:
        yield f"Its dead letter topic {found.topic} could not be checked: {found.refusal}"
    elif not found.has_leaders:
        yield f"Its dead letter topic {found.topic} has a partition without a leader, so dead letters may have to wait."
    else:
        yield f"Records that it archives go to the dead letter topic {found.topic}."
