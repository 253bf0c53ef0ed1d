"""The chart's settings, and HTTP requests to the other pods. These scripts use only the standard library."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

CHART = Path("/etc/barnabas/chart")
METRICS_PORT = 9404
TIMEOUT_S = 3.0


def read_settings() -> dict[str, Any]:
    settings: dict[str, Any] = json.loads((CHART / "settings.json").read_text())
    return settings


def host_of(pod: str, settings: dict[str, Any]) -> str:
    return f"{pod}.{settings['domain']}"


def other_hosts(pod: str, settings: dict[str, Any]) -> list[str]:
    """The file is read each time, because it changes when the cluster is scaled."""
    return [host_of(each, settings) for each in (CHART / "pods").read_text().split() if each != pod]


def get(host: str, path: str, timeout_s: float = TIMEOUT_S) -> tuple[int, str]:
    """Returns the status and body of a route on the metrics port; the status is 0 if there is no response."""
    connection = HTTPConnection(host, METRICS_PORT, timeout=timeout_s)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode(errors="replace").strip()
    except (OSError, HTTPException) as error:
        return 0, f"{host}: {error}"
    finally:
        connection.close()


def identities(hosts: list[str]) -> dict[str, dict[str, Any] | None]:
    """Returns each host's `/identity`, or None if it does not respond."""
    with ThreadPoolExecutor(16) as pool:
        return dict(zip(hosts, pool.map(_identity, hosts), strict=True))


def _identity(host: str) -> dict[str, Any] | None:
    status, body = get(host, "/identity")
    try:
        identity = json.loads(body) if status == 200 else None
    except ValueError:
        return None
    # DNS may still have an old address, which now belongs to another pod or another cluster.
    return identity if isinstance(identity, dict) and host in identity.get("hosts", ()) else None
