"""The command of a node's container: writes its properties, formats an empty volume, and runs `barnabas serve`.

An empty volume may be new or lost, and only the other pods can tell which. So a pod with an empty volume asks them:

- If one has a cluster id and is not stopping, the pod joins that cluster, and a controller regains its vote through
  auto-join. A stopping pod may be about to lose its volume too, and then nothing would be left to join.
- If all others respond that their volumes are empty too, the first controller creates a cluster with a random id,
  unless there is a backup. With `restore.enabled` it restores that, and then the others do.
- Otherwise it waits. A pod that does not respond may have the cluster's data.

A restored pod starts its node only when all pods are restored. So a running node always means that an empty volume was
lost later, and needs no restore.
"""

from __future__ import annotations

import json
import os
import signal
import socket
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple

from backup import backup_url, read_restore_values, restore_command, why_no_new_cluster
from pod import CHART, METRICS_PORT, host_of, identities, other_hosts, read_settings
from properties import (
    LOG_DIR,
    client_properties,
    has_tls,
    is_broker,
    node_properties,
    read_password,
    registry_client_properties,
    registry_properties,
    write_properties,
)

RETRY_S = 1.0
STORE_RETRY_S = 5.0
RESTORING = LOG_DIR.parent / "restoring"
"""Exists from the start of this pod's restore until all pods are restored."""
SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
ZONE_LABEL = "topology.kubernetes.io/zone"


class Decision(NamedTuple):
    """With neither field set, the pod creates a cluster."""

    cluster_id: str | None = None
    waits_for: str | None = None


def decide(others: Mapping[str, Mapping[str, Any] | None], *, may_create: bool) -> Decision:
    """`others` has the identity of each other pod, or None if it did not respond."""
    running = {host: each for host, each in others.items() if each and each["cluster_id"]}
    ids = sorted({each["cluster_id"] for each in running.values()})
    if len(ids) > 1:
        return Decision(waits_for=f"the other pods have volumes of different clusters: {', '.join(ids)}")
    if running and all(each.get("is_stopping") for each in running.values()):
        return Decision(waits_for=f"all running nodes are stopping ({_names(running)})")
    if ids:
        return Decision(cluster_id=ids[0])
    if silent := why_not_restore(others, is_first=True):
        return Decision(waits_for=silent)
    if restored := _names(host for host, each in others.items() if each and each.get("is_restored")):
        return Decision(waits_for=f"the backup is restored on {restored}: set restore.enabled=true to finish that")
    return Decision() if may_create else Decision(waits_for="the first controller has not created the cluster yet")


def why_not_restore(others: Mapping[str, Mapping[str, Any] | None], *, is_first: bool) -> str | None:
    """For a pod that no running node has responded to. The first one chooses the point, and the others join it."""
    if silent := _names(host for host, each in others.items() if each is None):
        return f"no response from {silent}, which may have the data of an existing cluster"
    if is_first or any(each and each.get("is_restored") for each in others.values()):
        return None
    return "the first controller has not restored its volume yet"


def why_not_start(others: Mapping[str, Mapping[str, Any] | None]) -> str | None:
    """For a pod that is restored."""
    if any(each and each["cluster_id"] for each in others.values()):
        return None
    missing = _names(host for host, each in others.items() if not (each and each.get("is_restored")))
    return f"the restore is not finished on {missing}" if missing else None


def _names(hosts: Iterable[str]) -> str:
    return ", ".join(host.partition(".")[0] for host in hosts)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))  # Process 1 ignores it by default.
    pod, settings = os.environ["POD_NAME"], read_settings()
    password = read_password(settings)
    if has_tls(settings):
        _run("sh", str(CHART / "keystore.sh"))
    properties = node_properties(pod, settings, password, os.environ["HOST_IP"])
    if settings["rack_from_zone"] and is_broker(pod, settings):
        properties["broker.rack"] = _zone_of(os.environ["HOST_NAME"])
    write_properties(
        "client.properties", client_properties(settings, password) | registry_client_properties(pod, settings)
    )
    write_properties("registry.properties", registry_properties(settings, password))
    file = str(write_properties("server.properties", properties))
    if RESTORING.exists() or not (LOG_DIR / "meta.properties").exists():
        # Formatting leaves only the bootstrap snapshot if it is interrupted.
        if not RESTORING.exists() and any(LOG_DIR.glob("*/*.log")):
            sys.exit(f"{LOG_DIR} has data but no meta.properties: repair it with `barnabas fsck`, or delete the volume")
        with _serving_status(host_of(pod, settings)) as server:
            while (reason := _prepare_volume(pod, settings, file, backup_url(properties), server)) is not None:
                if server.reason != reason:
                    server.reason = reason
                    print(f"Waiting: {reason}", flush=True)
                time.sleep(RETRY_S)
    os.execvp("barnabas", ["barnabas", "serve", file])


def _prepare_volume(pod: str, settings: dict[str, Any], file: str, url: str, server: _StatusServer) -> str | None:
    """Takes the next step. Returns what the pod waits for, or None if its node can start."""
    server.is_restored = (LOG_DIR / "meta.properties").exists() and not (LOG_DIR / "restore-in-progress").exists()
    others, is_first = identities(other_hosts(pod, settings)), pod == settings["controllers"][0]
    if server.is_restored:
        reason = why_not_start(others)
        if reason is None:
            RESTORING.unlink()
        return reason
    values, is_running = read_restore_values(), any(each and each["cluster_id"] for each in others.values())
    if values.get("enabled") and not is_running:
        if not url:
            return "restore.enabled needs barnabas.backup.url in config"
        command = restore_command(url, file, pod, settings, values)
        return why_not_restore(others, is_first=is_first) or _restore(command, server)
    if (LOG_DIR / "restore-in-progress").exists():
        return "the volume has an unfinished restore: set restore.enabled=true, or delete the volume"
    decision = decide(others, may_create=is_first)
    if decision.waits_for is not None:
        return decision.waits_for
    if decision.cluster_id is None and (reason := why_no_new_cluster(url)) is not None:
        time.sleep(STORE_RETRY_S)
        return reason
    RESTORING.unlink(missing_ok=True)
    _format(pod, settings, file, decision)
    return None


def _restore(command: list[str], server: _StatusServer) -> str:
    server.reason = "restoring the backup"
    RESTORING.touch()
    os.sync()
    done = subprocess.run(command, stderr=subprocess.PIPE, text=True, check=False)
    if done.returncode == 0:
        return "the volume is restored"
    time.sleep(STORE_RETRY_S)
    return done.stderr.strip()


def _format(pod: str, settings: dict[str, Any], file: str, decision: Decision) -> None:
    if decision.cluster_id is None:
        cluster_id, flags = _run("barnabas", "random-uuid"), ["--standalone"]
        print(f"The volumes of all pods are empty: creating the cluster {cluster_id}", flush=True)
    else:
        cluster_id, flags = decision.cluster_id, ["--no-initial-controllers"] * (pod in settings["controllers"])
        print(f"The volume is empty: joining the cluster {cluster_id}", flush=True)
    _run("barnabas", "format", f"--cluster-id={cluster_id}", "-c", file, *flags)


class _StatusServer(ThreadingHTTPServer):
    """Responds to the probes and the other pods in place of the node."""

    host = ""
    is_restored = False
    reason = "asking the other pods"
    address_family = socket.AF_INET6 if socket.has_dualstack_ipv6() else socket.AF_INET

    def server_bind(self) -> None:
        if self.address_family == socket.AF_INET6:
            self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        super().server_bind()


class _StatusHandler(BaseHTTPRequestHandler):
    server: _StatusServer
    timeout = 10

    def do_GET(self) -> None:
        identity = {"cluster_id": None, "hosts": [self.server.host], "is_restored": self.server.is_restored}
        routes = {"/healthz": (200, "ok"), "/identity": (200, json.dumps(identity))}
        status, text = routes.get(self.path, (503, f"the node has not started; {self.server.reason}"))
        self.send_response(status)
        self.end_headers()
        self.wfile.write(f"{text}\n".encode())

    def log_message(self, format: str, *arguments: Any) -> None:
        """Probes would fill the log."""


@contextmanager
def _serving_status(host: str) -> Iterator[_StatusServer]:
    with _StatusServer(("", METRICS_PORT), _StatusHandler) as server:
        server.host = host
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def _zone_of(host: str) -> str:
    context = ssl.create_default_context(cafile=SERVICE_ACCOUNT / "ca.crt")
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # The CAs of older clusters lack extensions that it requires.
    address = os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
    connection = HTTPSConnection(*address, timeout=30, context=context)
    token = (SERVICE_ACCOUNT / "token").read_text()
    connection.request("GET", f"/api/v1/nodes/{host}", headers={"Authorization": f"Bearer {token}"})
    response = connection.getresponse()
    if response.status != 200:
        sys.exit(f"spread.rackFromZone: the host {host} cannot be read: {response.status} {response.reason}")
    zone: str = json.load(response)["metadata"]["labels"].get(ZONE_LABEL, "")
    return zone or sys.exit(f"spread.rackFromZone: the host {host} has no label {ZONE_LABEL}")


def _run(*command: str) -> str:
    """Returns the command's output. If it fails, it has printed the reason, and this process exits too."""
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        sys.exit(done.returncode)
    return done.stdout.strip()


if __name__ == "__main__":
    main()
