"""Recognizes how a cluster was set up, which decides the commands that can start or replace its nodes. Pure."""

from __future__ import annotations

import posixpath
from enum import Enum, auto
from typing import Final

from admin.diagnosis.snapshot import Snapshot
from client.advice import compose_command, find_caller
from common.node_folder import NODE_KEY_STORE, SYSTEM_FOLDER
from config.single_node import CLUSTER_ID_KEY

COMPOSE_PROJECT_KEY: Final = "barnabas.compose.project"
_KEY_STORE: Final = "ssl.keystore.location"
_VOTERS: Final = "controller.quorum.voters"
SETUP_KEYS: Final = (CLUSTER_ID_KEY, COMPOSE_PROJECT_KEY, _KEY_STORE, _VOTERS)
"""The broker settings that show the setup."""


class Setup(Enum):
    SYSTEM = auto()
    """`barnabas init` has set up services of systemd."""
    FOLDER = auto()
    """`barnabas init --dir` has set up background processes, which need no root."""
    COMPOSE = auto()
    UNKNOWN = auto()


def is_generated(snapshot: Snapshot) -> bool:
    """Whether a broker reports that `barnabas init` or `join` has set it up."""
    return any(each.configs.get(CLUSTER_ID_KEY) for each in snapshot.brokers)


def find_setup(snapshot: Snapshot) -> Setup:
    if not (is_generated(snapshot) or snapshot.is_bootstrap_generated):
        return Setup.COMPOSE if _find_project(snapshot) else Setup.UNKNOWN
    stores = (posixpath.split(each.configs.get(_KEY_STORE, "")) for each in snapshot.brokers)
    folders = {folder for folder, name in stores if name == NODE_KEY_STORE} or {find_caller().folder or SYSTEM_FOLDER}
    return Setup.SYSTEM if SYSTEM_FOLDER in folders else Setup.FOLDER


def suggest_compose(snapshot: Snapshot, *words: str) -> str:
    """Returns a `docker compose` command for a cluster whose setup is `Setup.COMPOSE`."""
    return compose_command(_find_project(snapshot), *words)


def find_service(snapshot: Snapshot, node: int) -> str | None:
    """Returns the Compose service of a node, which is its host name among the voters.

    The name comes from the other nodes' settings, because a cluster without a quorum does not list its voters.
    """
    for broker in snapshot.brokers:
        for voter in broker.configs.get(_VOTERS, "").split(",") if broker.configs.get(COMPOSE_PROJECT_KEY) else ():
            number, _, address = voter.strip().partition("@")
            if number == str(node):
                return address.rpartition(":")[0]
    return None


def _find_project(snapshot: Snapshot) -> str:
    reported = (each.configs.get(COMPOSE_PROJECT_KEY) for each in snapshot.brokers)
    return next(filter(None, reported), find_caller().cluster_project)
