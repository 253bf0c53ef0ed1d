"""The repartition and changelog topics that `kafka-streams-groups` deletes.

An application can declare any topic as internal. To be safe, such a topic is deleted only if its name follows Kafka
Streams' naming scheme for internal topics.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Final

from client.any_group import find_of_type
from client.client import Client
from client.errors import RefusedError
from client.groups import STREAMS
from client.topics import delete_topics
from common.escaping import escape

_ENDING: Final = re.compile(
    r"-(changelog|repartition|subscription-(registration|response)-topic"
    r"|KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic)$"
)


def of(client: Client, groups: Collection[str]) -> dict[str, list[str]]:
    """Returns the existing repartition and changelog topics of each streams group, by group id.

    An application's input topics are left out, even if the application also uses one of them as a changelog.
    """

    def find(group: str) -> list[str]:
        found = find_of_type(client, group, STREAMS)
        if found is None or found.topology is None:
            return []
        topology = found.topology
        return sorted((topology.partitions.keys() & topology.internal) - {*topology.sources})

    return {group: inferred(group, topics) for group, topics in zip(groups, client.map(find, groups), strict=True)}


def inferred(group: str, topics: Iterable[str]) -> list[str]:
    """Returns the `topics` that follow Kafka Streams' naming scheme for the group's internal topics.

    Prints an error for each topic that does not.
    """
    own = []
    for topic in dict.fromkeys(topics):
        if topic.startswith(f"{group}-") and _ENDING.search(topic):
            own.append(topic)
        else:
            print(
                f"\nError: The internal topic '{escape(topic)}' is not inferred as internal and thus will not be "
                f"deleted with the group '{escape(group)}'."
            )
    return own


def delete(client: Client, topics: Mapping[str, Iterable[str]]) -> list[str]:
    """Deletes the internal topics of streams groups, and prints an error for each failure. `topics` is keyed by group
    id. Returns the groups whose topics were all deleted.
    """
    pairs = [(group, topic) for group, of_group in topics.items() for topic in of_group]
    failed = set()
    for (group, _), error in client.map_outcomes(lambda pair: delete_topics(client, [pair[1]]), pairs).items():
        if isinstance(error, RefusedError):
            failed.add(group)
            print(f"\nError: Deleting internal topics for group '{escape(group)}' failed due to {escape(str(error))}")
        elif error is not None:
            raise error
    return [group for group in topics if group not in failed]
