"""`barnabas cluster info`."""

from __future__ import annotations

import argparse
import time
from contextlib import suppress

from client.client import Client
from client.cluster import Broker, Quorum, describe_brokers, describe_quorum, observers_of
from client.errors import ClientError, Refused, Unsupported
from client.features import Feature, describe_features
from commands.clusters.arguments import client_of, shape_for
from commands.exits import OK
from commands.terminal.quantities import duration_text
from commands.terminal.rows import Column, Row, show_things
from protocol.features import METADATA_VERSION, MetadataVersion
from protocol.ids import ZERO_UUID, uuid_to_string

_FACTS = (Column("cluster"), Column("controller"), Column("version", "works as"))
_BROKERS = (
    Column("broker", is_number=True),
    Column("address"),
    Column("rack"),
    Column("is_fenced", "fenced"),
    Column("release", "up to"),
)
_QUORUM = (
    Column("node", is_number=True),
    Column("role"),
    Column("lag", is_number=True),
    Column("behind_s", "behind", is_number=True, text=duration_text),
    Column("endpoints"),
)
_FEATURES = (
    Column("feature"),
    Column("level", is_number=True),
    Column("highest", "possible", is_number=True),
)


def run(options: argparse.Namespace) -> int:
    with client_of(options) as client:
        thing = info_of(client)
    show_things([thing], _FACTS, {"brokers": _BROKERS, "quorum": _QUORUM, "features": _FEATURES}, shape_for(options))
    return OK


def info_of(client: Client) -> Row:
    """Returns the cluster's brokers, quorum and features."""
    view = client.retry(client.view)
    features = describe_features(client)
    quorum = _quorum(client)
    return {
        "cluster": view.cluster_id,
        # Brokers of KRaft name any of them as the controller, for old clients.
        "controller": view.controller_id if quorum is None else quorum[0].leader_id,
        "version": release_of(features.get(METADATA_VERSION), is_highest=False),
        "brokers": [_broker_row(client, each) for each in sorted(brokers(client), key=lambda each: each.broker_id)],
        "quorum": [] if quorum is None else quorum_rows(*quorum),
        "features": [
            {"feature": name, "level": each.level, "highest": each.highest} for name, each in features.items()
        ],
    }


def brokers(client: Client) -> list[Broker]:
    """Returns the brokers, with those that are fenced where the cluster tells of them."""
    try:
        return describe_brokers(client, include_fenced=True)
    except Unsupported:
        return describe_brokers(client)


def _broker_row(client: Client, broker: Broker) -> Row:
    release = None
    if not broker.is_fenced:
        with suppress(ClientError):  # It may have just gone.
            release = release_of(describe_features(client, broker.broker_id).get(METADATA_VERSION), is_highest=True)
    return {
        "broker": broker.broker_id,
        "address": f"{broker.host}:{broker.port}" if ":" not in broker.host else f"[{broker.host}]:{broker.port}",
        "rack": broker.rack,
        "is_fenced": broker.is_fenced,
        "release": release,
    }


def release_of(version: Feature | None, *, is_highest: bool) -> str | None:
    """Returns the release of Apache Kafka whose metadata it is."""
    level = 0 if version is None else version.highest if is_highest else version.level
    try:
        return str(MetadataVersion(level))
    except ValueError:
        return None


def _quorum(client: Client) -> tuple[Quorum, dict[int, list[str]]] | None:
    try:
        return describe_quorum(client, of_controllers=False)
    except (Refused, Unsupported):
        return None  # Before KRaft there was none, and not all may ask.


def quorum_rows(quorum: Quorum, endpoints: dict[int, list[str]]) -> list[Row]:
    """A controller with a new disk is there twice: its lost directory still has the vote, and the new one observes."""
    now_ms = time.time() * 1000
    roles = [("leader" if each.replica_id == quorum.leader_id else "voter", each) for each in quorum.current_voters]
    roles += [("observer", each) for each in observers_of(quorum)]
    end = max((each.log_end_offset for _, each in roles), default=0)
    return [
        {
            "node": each.replica_id,
            "directory": None if each.replica_directory_id == ZERO_UUID else uuid_to_string(each.replica_directory_id),
            "role": role,
            "lag": end - each.log_end_offset,
            "behind_s": None
            if each.last_caught_up_timestamp < 0
            else round(max(now_ms - each.last_caught_up_timestamp, 0) / 1000, 3),
            "endpoints": [] if role == "observer" else endpoints.get(each.replica_id, []),
        }
        for role, each in sorted(roles, key=lambda row: row[1].replica_id)
    ]
