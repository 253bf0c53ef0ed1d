"""`barnabas topic accept`: marks topics as intentionally less durable than the cluster's defaults, so that `doctor`
stops warning about them.

The list of accepted topics is stored in a cluster-wide broker setting. That way, `doctor --watch` sees the same list on
every machine. And an application cannot change the list, because that needs the permission to change broker settings.
"""

from __future__ import annotations

import argparse

from client.client import Client
from client.configs import APPEND, BROKER, SUBTRACT, Resource, alter_configs, describe_configs
from client.name_matching import is_pattern, match_names, unknown_name_error
from client.topics import topic_names
from commands.arguments import client_of, output_format, usage_error
from commands.terminal.rows import Column, show
from common.exits import OK
from config.durability_keys import ACCEPTED_TOPICS

_CLUSTER = Resource(BROKER, "")


def accept_topics(options: argparse.Namespace) -> int:
    names = list(dict.fromkeys(options.names))
    if any("," in name for name in names):
        usage_error(options, "separate the topics with spaces, not with commas")
    with client_of(options) as client:
        if options.undo:
            _check_accepted(client, names)
        elif exact := [name for name in names if not is_pattern(name)]:  # A pattern may be for future topics.
            match_names(exact, topic_names(client), "topic")
        operation = SUBTRACT if options.undo else APPEND
        alter_configs(client, _CLUSTER, {ACCEPTED_TOPICS: ",".join(names)}, operation=operation)
    rows = [{"topic": name, "result": "removed" if options.undo else "accepted"} for name in names]
    show(rows, (Column("topic"), Column("result")), output_format(options))
    return OK


def _check_accepted(client: Client, names: list[str]) -> None:
    entries = describe_configs(client, [_CLUSTER], keys=[ACCEPTED_TOPICS])[_CLUSTER]
    accepted = [name.strip() for each in entries if each.value for name in each.value.split(",")]
    for name in names:
        if name not in accepted:
            raise unknown_name_error(name, accepted, "accepted topic or pattern")
