"""Sends a test alert to the alert receivers that were just configured on this host. The test uses the Unix user and the
environment that `doctor --watch` will have.
"""

from __future__ import annotations

from collections.abc import Mapping

from commands.setup.environment_file import read_variables
from commands.setup.installation import Installation
from commands.setup.node_options import WATCH_PREFIX
from commands.setup.plan import SetupError
from commands.setup.services import run_as_service
from commands.terminal.rows import warn


def try_receivers(installation: Installation, receivers: Mapping[str, str]) -> None:
    """Sends a test message to the alert receivers.

    A failure causes only a warning, because the node works regardless, and `doctor --watch` retries its alerts.
    """
    stored = read_variables(installation.watch_variables, is_for_systemd=installation.is_system)
    variables = {
        name: value for name, value in stored.items() if name in receivers or not name.startswith(WATCH_PREFIX)
    }
    try:
        run_as_service(installation, "doctor", "--test-receivers", variables=variables)
    except SetupError:
        warn("that receiver gets no alerts: correct it, and run this command again")
