"""`barnabas cluster info`: shows the brokers, the controller quorum and the feature levels."""

from __future__ import annotations

import argparse
from contextlib import suppress
from functools import partial

from admin.cluster_info import quorum_rows, release_of
from client.client import Client
from client.cluster import Broker, Quorum, brokers, describe_quorum
from client.errors import ClientError, RefusedError, UnsupportedApiError
from client.features import describe_features
from commands.arguments import client_of, output_format
from commands.terminal.rows import Column, Row, show_details
from common.exits import OK
from common.quantities import duration_text
from protocol.features import METADATA_VERSION

_FACTS = (Column("cluster"), Column("controller"), Column("version", "works as"))
_BROKERS = (
    Column("broker", is_number=True),
    Column("address"),
    Column("rack", drop_order=2),
    Column("is_fenced", "fenced"),
    Column("release", "newest supported", drop_order=1),
)
_QUORUM = (
    Column("node", is_number=True),
    Column("role"),
    Column("lag", is_number=True),
    Column("behind_s", "behind", is_number=True, text=duration_text),
    Column("endpoints", is_message=True),
)
_FEATURES = (
    Column("feature"),
    Column("level", is_number=True),
    Column("highest", "possible", is_number=True),
)


def run(options: argparse.Namespace) -> int:
    with client_of(options) as client:
        thing = info_of(client)
    show_details(
        [thing], _FACTS, {"brokers": _BROKERS, "quorum": _QUORUM, "features": _FEATURES}, output_format(options)
    )
    return OK


def info_of(client: Client) -> Row:
    """Returns the cluster's brokers, quorum and features."""
    view = client.retry(client.view)
    features = describe_features(client)
    quorum = _quorum(client)
    registered = sorted(brokers(client), key=lambda each: each.broker_id)
    return {
        "cluster": view.cluster_id,
        # KRaft brokers name an arbitrary broker as the controller, for old clients.
        "controller": view.controller_id if quorum is None else quorum[0].leader_id,
        "version": release_of(features.get(METADATA_VERSION), is_highest=False),
        "brokers": list(client.map(partial(_broker_row, client), registered)),
        "quorum": [] if quorum is None else quorum_rows(*quorum),
        "features": [
            {"feature": name, "level": each.level, "highest": each.highest} for name, each in features.items()
        ],
    }


def _broker_row(client: Client, broker: Broker) -> Row:
    release = None
    if not broker.is_fenced:
        with suppress(ClientError):  # The broker may have just stopped.
            release = release_of(describe_features(client, broker.broker_id).get(METADATA_VERSION), is_highest=True)
    return {
        "broker": broker.broker_id,
        "address": f"{broker.host}:{broker.port}" if ":" not in broker.host else f"[{broker.host}]:{broker.port}",
        "rack": broker.rack,
        "is_fenced": broker.is_fenced,
        "release": release,
    }


def _quorum(client: Client) -> tuple[Quorum, dict[int, list[str]]] | None:
    try:
        return describe_quorum(client, of_controllers=False)
    except RefusedError, UnsupportedApiError:
        return None  # ZooKeeper clusters have no quorum, and the user may not be authorized.
