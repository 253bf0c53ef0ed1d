"""`barnabas cluster upgrade`: raises the cluster's feature levels."""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Mapping
from math import inf

from client.client import Client
from client.errors import ClientError
from client.features import Feature, describe_features, upgrade_features
from client.name_matching import unknown_name_error
from commands.arguments import client_of, output_format
from commands.client.attempts import Attempts
from commands.terminal.questions import confirm
from commands.terminal.rows import Column, Row, note, show
from common.listing import some_of
from protocol.features import KRAFT_VERSION, METADATA_VERSION, MetadataVersion

_COLUMNS = (Column("feature"), Column("before", is_number=True), Column("level", is_number=True), Column("result"))


def run(options: argparse.Namespace) -> int:
    attempts = Attempts()
    rows: list[Row] = []
    with client_of(options) as client:
        by_broker = _features_by_broker(client)
        features = _common_features(by_broker)
        wanted = _parse_levels(options.levels, features) if options.levels else _highest(features)
        if wanted and not options.dry_run:
            told = ", ".join(f"{name} from {features[name].level} to {level}" for name, level in wanted.items())
            confirm(
                f"Raise {told}? Older releases can then no longer join, and this may not be reversible.", options.yes
            )
        for name, level in wanted.items():
            with attempts.attempt(name):
                upgrade_features(client, {name: level}, is_trial=options.dry_run)
                result = "possible" if options.dry_run else "raised"
                rows.append({"feature": name, "before": features[name].level, "level": level, "result": result})
    show(rows, _COLUMNS, output_format(options))
    for line in _explain(by_broker, wanted, is_explicit=bool(options.levels)):
        note(line, output_format(options))
    return attempts.code


def _features_by_broker(client: Client) -> dict[int, dict[str, Feature]]:
    by_broker = client.map_by_key(lambda each: describe_features(client, each), sorted(client.retry(client.view).nodes))
    if not any(by_broker.values()):
        raise ClientError("This cluster has no feature levels: only KRaft has them")
    return by_broker


def _common_features(by_broker: Mapping[int, Mapping[str, Feature]]) -> dict[str, Feature]:
    """Returns the features that all brokers know, each with the highest level that all brokers support."""
    first, *_ = everyone = list(by_broker.values())
    return {
        name: feature._replace(
            level=max(each[name].level for each in everyone), highest=min(each[name].highest for each in everyone)
        )
        for name, feature in first.items()
        if all(name in each for each in everyone)
    }


def _explain(
    by_broker: Mapping[int, Mapping[str, Feature]], wanted: Mapping[str, int], *, is_explicit: bool
) -> list[str]:
    """Returns messages that explain why feature levels were not raised. For example, a broker may run an older release.

    Only running brokers are considered. If a controller or a fenced broker is too old, the active controller rejects
    the upgrade with its own explanation.
    """
    features = _common_features(by_broker)
    lines = [f"{name} was at level {level} already." for name, level in wanted.items() if level == features[name].level]
    for name in wanted if is_explicit else sorted({name for each in by_broker.values() for name in each}):
        supported = {broker: each[name].highest if name in each else 0 for broker, each in by_broker.items()}
        lowest, goal = min(supported.values()), min(wanted[name] if is_explicit else inf, max(supported.values()))
        if lowest < goal:
            older = some_of(broker for broker, level in supported.items() if level < goal)
            lines.append(
                f"Broker {older} holds {name} back at level {lowest}; others support {max(supported.values())}. "
                "Install the newer release there, and run this again."
            )
    if not lines and not wanted:
        kraft = features.get(KRAFT_VERSION)
        if kraft is not None and kraft.level < kraft.highest:
            return [
                f"Nothing was raised: all features are at their highest level, except {KRAFT_VERSION}, which is raised "
                f"only if you name it: {KRAFT_VERSION}={kraft.highest}."
            ]
        return ["Nothing was raised: all features are at their highest level."]
    return lines


def _highest(features: Mapping[str, Feature]) -> dict[str, int]:
    """Finds the features whose level can be raised, and maps each feature's name to its highest supported level.

    metadata.version comes first, because other features depend on it. kraft.version is left out: it changes how the
    quorum stores its voters, so the user must name it explicitly.
    """
    names = sorted(features, key=lambda name: (name != METADATA_VERSION, name))
    return {
        name: features[name].highest
        for name in names
        if name != KRAFT_VERSION and features[name].highest > features[name].level
    }


def _parse_levels(texts: Iterable[str], features: Mapping[str, Feature]) -> dict[str, int]:
    levels: dict[str, int] = {}
    for text in texts:
        name, _, level = text.partition("=")
        if name not in features:
            raise unknown_name_error(name, features, "feature")
        levels[name] = _level(name, level)
    return levels


def _level(name: str, text: str) -> int:
    """Parses a feature level. The text is a number. For metadata.version, it may also be a release, such as 4.4 or
    4.4-IV2.
    """
    if text.isascii() and text.isdecimal():
        return int(text)
    if name == METADATA_VERSION:
        fitting = [each for each in MetadataVersion if text in (str(each), each.release)]
        if fitting:
            return max(fitting)
        known = ", ".join(dict.fromkeys(each.release for each in MetadataVersion))
        raise ClientError(f"{name}={text}: it must be a release ({known}) or the number of a level")
    raise ClientError(f"{name}={text}: it must be the number of a level")
