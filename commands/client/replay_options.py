"""The options of `group replay` and `topic replay`. Every `topic` command imports this, so it must stay light."""

from __future__ import annotations

import argparse

from commands.arguments import Actions, add_action, add_names, usage_error
from commands.result_rule import add_force
from commands.terminal.time_zone import saying_time_zone


def add_topic_replay(actions: Actions) -> None:
    replay = add_action(
        actions,
        "replay",
        _run_topic_replay,
        "send the dead letters of Spring, Kafka Connect or Kafka Streams back to their topics",
        asks=True,
    )
    add_names(replay, "topic", "the dead letter topic", name="topic")
    add_replay_options(replay)
    replay.add_argument(
        "--reason",
        dest="reasons",
        metavar="EXCEPTION",
        action="append",
        default=[],
        help="only letters with this exception class, with or without its package, or a pattern (repeatable)",
    )
    replay.add_argument(
        "--to", metavar="TOPIC", help="send the letters without an origin to this topic, and nothing to any other"
    )
    replay.add_argument(
        "-X",
        dest="client_properties",
        metavar="KEY=VALUE",
        action="append",
        default=[],
        help="a client property, such as partitioner=consistent_random for --to (repeatable)",
    )
    add_force(replay, "with --to, only warn if the stored keys show another partitioner")


def add_replay_options(replay: argparse.ArgumentParser) -> None:
    times = "such as 2h (two hours ago), 2026-01-31T09:30 or @MILLISECONDS"
    replay.add_argument(
        "--since",
        type=saying_time_zone("--since", _parse_time),
        metavar="TIME",
        help=f"only letters from this time on, {times}",
    )
    replay.add_argument(
        "--until",
        type=saying_time_zone("--until", _parse_time),
        metavar="TIME",
        help="only letters before this time",
    )
    replay.add_argument("--dry-run", action="store_true", help="only show what would be sent")


def check_times(options: argparse.Namespace) -> None:
    if options.since is not None and options.until is not None and options.since > options.until:
        usage_error(
            options, "the range ends before it begins: give --since the earlier time, and --until the later one"
        )


def _parse_time(text: str) -> int:
    from admin.offsets import parse_time_spec

    return parse_time_spec(text)


def _run_topic_replay(options: argparse.Namespace) -> int:
    from commands.client import topic_replay

    return topic_replay.run(options)
