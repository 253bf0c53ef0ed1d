"""Finds out how the user has run this command, so that suggested commands work in the same terminal."""

from __future__ import annotations

import os
from typing import Final

from client.advice import Caller, list_compose_words
from commands.connecting.target import Target
from common.node_folder import SYSTEM_FOLDER

COMPOSE_SERVICE: Final = "BARNABAS_COMPOSE_SERVICE"
"""The variable in which the Compose files name each container, as PROJECT/SERVICE."""


def detect_caller(target: Target, *, has_own_address: bool, is_watcher: bool) -> Caller:
    """`has_own_address` says that an option has chosen the cluster."""
    project, _, service = os.environ.get(COMPOSE_SERVICE, "").partition("/")
    if project and service:
        # After `docker exec`, the parent is outside the container and has the id 0. A service's parent is the init
        # process. Any other parent is a shell in the container, which has no Docker.
        prefix = (*list_compose_words(project), "exec", service) if os.getppid() <= 1 else ()
        return Caller(prefix, cluster_project="" if has_own_address else project)
    folder = os.path.dirname(os.path.abspath(target.config)) if target.config else ""
    # The watcher may read admin.properties, but the reader of its messages usually may not.
    needs_sudo = folder == SYSTEM_FOLDER and (is_watcher or "SUDO_USER" in os.environ)
    return Caller(("sudo",) if needs_sudo else (), folder if target.is_bootstrap_generated else "")
