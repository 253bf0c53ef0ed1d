"""Builds the summary that `init` and `join` print at the end: fsync latency, alerts, ports and console."""

from __future__ import annotations

import os
import shlex
import statistics
import tempfile
import time
from pathlib import Path
from typing import Final

from client.addresses import Address
from commands.connecting.target import DIRECTORY
from commands.setup.environment_file import read_variables
from commands.setup.installation import Installation
from commands.setup.node_options import WATCH_PREFIX
from commands.setup.node_settings import ADMIN_USER, NodeSpec, is_loopback, load_config
from config.synced_writes import FLUSH_MESSAGES, NEVER
from protocol.native import MISSING, native
from storage.files import sync_all

SYNCS: Final = 25
MEASURING_MAX_S: Final = 2.0


def measure_sync_s(folder: Path) -> float:
    """Measures the median time, in seconds, to append 4 KiB to a file in `folder` and sync it."""
    times: list[float] = []
    with tempfile.TemporaryFile(dir=folder, prefix=".") as file:
        while len(times) < SYNCS and sum(times) < MEASURING_MAX_S:
            begun_s = time.perf_counter()
            os.write(file.fileno(), os.urandom(4096))
            sync_all(file.fileno())
            times.append(time.perf_counter() - begun_s)
    return statistics.median(times)


def describe_host(installation: Installation, node: NodeSpec) -> list[str]:
    return [
        *_describe_disk(installation, node),
        *([f"Speed     {MISSING}"] if native is None else []),
        *_describe_watcher(installation, node),
        *_describe_commands(installation),
        *_describe_ports(node),
        *_describe_console(installation, node),
    ]


def _describe_disk(installation: Installation, node: NodeSpec) -> list[str]:
    if load_config(installation).original.get(FLUSH_MESSAGES, "1") != "1":
        return ["Disk      Writes are not synced, so a power failure can lose the newest records."]
    sync_s = measure_sync_s(node.data)
    rate = float(f"{1 / sync_s:.2g}")
    return [
        f"Disk      A sync takes {sync_s * 1000:.2f} ms here, and each write waits for one. A producer that waits for",
        f"          every record writes at most {rate:,.0f} records per second; batches share a sync. To opt out and",
        f"          risk the newest records in a power failure, set {FLUSH_MESSAGES}={NEVER} in",
        f"          {installation.server_settings}, and restart the node.",
    ]


def _describe_watcher(installation: Installation, node: NodeSpec) -> list[str]:
    variables = read_variables(installation.watch_variables, is_for_systemd=installation.is_system)
    if any(name.startswith(WATCH_PREFIX) for name in variables):
        return [
            f"Alerts    Check that the receivers in {installation.watch_variables} got the watcher's first message."
        ]
    command = installation.format_command("init", node.host)
    return [f"Alerts    No receiver is configured. Add --webhook, --notify or --ping to: {command}"]


def _describe_commands(installation: Installation) -> list[str]:
    if installation.is_system:
        return ["Commands  They need no options on this machine: try `sudo barnabas doctor`."]
    return [
        f"Commands  They need no options after: export {DIRECTORY}={shlex.quote(str(installation.folder))}",
        "          The node runs in the background. `barnabas service stop` and `start` control it; nothing",
        "          starts it after a crash or a reboot.",
    ]


def _describe_ports(node: NodeSpec) -> list[str]:
    if is_loopback(node.host):
        return [f"Ports     None to open: only programs on this machine can reach {node.host}."]
    ports = node.ports
    for_nodes = [ports.clients, *([ports.controller] if node.is_controller else []), ports.nodes, ports.registry]
    return [
        f"Ports     Open {ports.clients} (Kafka) and {ports.registry} (schema registry) to your applications,",
        f"          and {', '.join(map(str, for_nodes))} to the other nodes. All are TCP with TLS.",
    ]


def _describe_console(installation: Installation, node: NodeSpec) -> list[str]:
    port = node.ports.console
    if port <= 0:
        return []
    address = Address(node.local_address, port)
    tunnel = "" if is_loopback(node.host) else f"On your computer, run `ssh -L {port}:{address} {node.host}`. "
    return [
        f"Console   {tunnel}Open http://{address},",
        f"          and log in as {ADMIN_USER}, with the password in {installation.admin_password}.",
    ]
