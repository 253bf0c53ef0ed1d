"""The command of a node's container: writes its properties, formats an empty volume, and runs `barnabas serve`.

An empty volume may be new or lost, and only the other pods can tell which. So a pod with an empty volume asks them:

- If one has a cluster id, the pod joins that cluster, and a controller regains its vote through auto-join.
- If all others respond that their volumes are empty too, the first controller creates a cluster with a random id.
- Otherwise it waits. A pod that does not respond may have the cluster's data.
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
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple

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
SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
ZONE_LABEL = "topology.kubernetes.io/zone"


class Decision(NamedTuple):
    """With neither field set, the pod creates a cluster."""

    cluster_id: str | None = None
    waits_for: str | None = None


def decide(others: Mapping[str, Mapping[str, Any] | None], *, may_create: bool) -> Decision:
    """`others` has the identity of each other pod, or None if it did not respond."""
    ids = sorted({each["cluster_id"] for each in others.values() if each and each["cluster_id"]})
    if len(ids) > 1:
        return Decision(waits_for=f"the other pods have volumes of different clusters: {', '.join(ids)}")
    if ids:
        return Decision(cluster_id=ids[0])
    silent = [host.partition(".")[0] for host, each in others.items() if each is None]
    if silent:
        return Decision(
            waits_for=f"no response from {', '.join(silent)}, which may have the data of an existing cluster"
        )
    return Decision() if may_create else Decision(waits_for="the first controller has not created the cluster yet")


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
    if not (LOG_DIR / "meta.properties").exists():
        _format(pod, settings, file)
    os.execvp("barnabas", ["barnabas", "serve", file])


def _format(pod: str, settings: dict[str, Any], file: str) -> None:
    # Formatting leaves only the bootstrap snapshot if it is interrupted.
    if any(LOG_DIR.glob("*/*.log")):
        sys.exit(f"{LOG_DIR} has data but no meta.properties: repair it with `barnabas fsck`, or delete the volume")
    with _serving_status(host_of(pod, settings)) as server:
        while True:
            decision = decide(identities(other_hosts(pod, settings)), may_create=pod == settings["controllers"][0])
            if decision.waits_for is None:
                break
            if server.reason != decision.waits_for:
                server.reason = decision.waits_for
                print(f"The volume is empty; waiting: {decision.waits_for}", flush=True)
            time.sleep(RETRY_S)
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
        status, text = {
            "/healthz": (200, "ok"),
            "/identity": (200, json.dumps({"cluster_id": None, "hosts": [self.server.host]})),
        }.get(self.path, (503, f"the volume is empty; {self.server.reason}"))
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
