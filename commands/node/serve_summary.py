"""The summary that a plain `barnabas serve` prints on a terminal, in place of the log's INFO lines.

The whole log is printed instead if the output goes to a file, a pipe or a container's log, because programs read such
output. The whole log is also printed for a multi-node cluster or a secured node, because their operators need the
details.
"""

from __future__ import annotations

import argparse
import logging
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from broker.process.log_levels import has_configured_levels
from client.errors import ClientError
from commands.connecting.target import DEFAULT_ADDRESSES, resolve_target
from common.escaping import escape
from config.listeners import ANY_ADDRESS, Endpoint, HostPort
from config.node_config import NodeConfig
from config.single_node import is_single_node
from storage.checkpoints import META_PROPERTIES

_LOGGERS_OF_CHANGES: Final = ("restore.automatic", "broker.process.cluster_file")
"""The loggers whose INFO lines are printed even in summary mode, because they report changes to the user's data."""
_SYNCED: Final = "Writes are synced to disk, and survive a power failure. --no-durable is faster."
_NOT_SYNCED: Final = "Writes are not synced to disk: a power failure can lose the newest records."


def wants_summary(config: NodeConfig, options: argparse.Namespace, environ: Mapping[str, str]) -> bool:
    is_plain = (
        options.file is None
        and config.is_broker
        and is_single_node(config)
        and not config.authorizer_class_name
        and all(each.security_protocol == "PLAINTEXT" for each in config.listeners)
    )
    is_log_configured = (
        has_configured_levels(config, options, environ) or options.log_format or config.barnabas_log_format != "text"
    )
    return (
        is_plain and not is_log_configured and sys.stdout.isatty() and sys.stderr.isatty() and not _is_container_log()
    )


def _is_container_log() -> bool:
    """Whether the output goes to a container's main terminal (`docker run -t`), which `docker logs` records.

    False for the terminal of `docker exec -t`. A terminal counts as the main terminal if it belongs to process 1, or is
    mounted at /dev/console.
    """
    if os.getsid(0) == 1:
        return True
    try:
        return os.path.samestat(os.stat("/dev/console"), os.fstat(sys.stdout.fileno()))
    except OSError:
        return False


def log_only_warnings() -> None:
    from broker.environment import logs

    logs.set_level(logs.ROOT, logging.WARNING)
    for name in _LOGGERS_OF_CHANGES:
        logging.getLogger(name).setLevel(logging.INFO)


class Summary:
    """Prints short messages as a node starts and stops. Implements `broker.process.serve.Progress`."""

    def __init__(self, config: NodeConfig) -> None:
        self._config = config
        self._data = escape(", ".join(config.log_dirs))

    def on_starting(self) -> None:
        is_new = not any(os.path.exists(Path(each, META_PROPERTIES)) for each in self._config.log_dirs)
        print(f"Starting {'a new cluster' if is_new else 'with the data'} in {self._data}")

    def on_ready(self, endpoints: Sequence[Endpoint], links: Mapping[str, str]) -> None:
        clients = [each for each in endpoints if not self._config.is_controller_listener(each.listener_name)]
        addresses = [_local_address(each) for each in clients]
        rows = {"Kafka clients": ", ".join(addresses), **links}
        width = max(map(len, rows))
        option = "" if _is_default_target(addresses[0]) else f" -b {addresses[0]}"
        lines = [
            "",
            "Barnabas is ready.",
            "",
            *(f"  {name[0].upper()}{name[1:]:<{width}} {escape(address)}" for name, address in rows.items()),
            "",
            _SYNCED if self._config.log_flush_interval_messages == 1 else _NOT_SYNCED,
            "",
            "Try this in another terminal:",
            "",
            f"  barnabas produce greetings hello{option}",
            f"  barnabas consume greetings -e{option}",
            "",
            "Ctrl-C stops the node. Warnings appear here; --log-level info shows the whole log.",
        ]
        print("\n".join(lines))

    def on_stopping(self) -> None:
        # The line break ends the terminal's echo of ^C.
        print("\nStopping. Press Ctrl-C again to exit without waiting.")

    def on_stopped(self) -> None:
        print(f"Stopped. The data stays in {self._data}")


def _local_address(endpoint: Endpoint) -> str:
    host = "127.0.0.1" if endpoint.host in (None, "", ANY_ADDRESS, "::") else endpoint.host
    return str(HostPort(host, endpoint.port))


def _is_default_target(address: str) -> bool:
    """Whether a command without -b would connect to the node at `address`.

    A profile or an environment variable may direct such a command to another cluster.
    """
    try:
        return address in DEFAULT_ADDRESSES and resolve_target().is_default_node
    except ClientError:
        return False
