"""What pods with empty volumes do about the cluster's backup."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import subprocess
from typing import Any

from pod import CHART, host_of
from properties import PORTS, Properties, Settings, is_broker, node_id_of

NO_BACKUP = "there is no backup point at this URL"


def backup_url(properties: Properties) -> str:
    variables = (os.environ.get(f"{prefix}BARNABAS_BACKUP_URL") for prefix in ("KAFKA_", "KAFKA_CFG_"))
    return next(filter(None, variables), str(properties.get("barnabas.backup.url", "")))


def read_restore_values() -> dict[str, Any]:
    """The file is read each time, so that waiting pods see a change without a restart."""
    values: dict[str, Any] = json.loads((CHART / "restore.json").read_text())
    return values


def why_no_new_cluster(url: str) -> str | None:
    if not url:
        return None
    done = subprocess.run(["barnabas", "backup", "list", "-n", "1", url], capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return "there is a backup: set restore.enabled=true, or another barnabas.backup.url for a new cluster"
    return None if NO_BACKUP in done.stderr else f"there may be a backup, which cannot be read: {done.stderr.strip()}"


def restore_command(url: str, file: str, pod: str, settings: Settings, values: dict[str, Any]) -> list[str]:
    brokers = [node_id_of(each, settings) for each in (CHART / "pods").read_text().split() if is_broker(each, settings)]
    words = ["barnabas", "restore", url, "-c", file, "--force", f"--brokers={','.join(map(str, brokers))}"]
    if pod in settings["controllers"]:
        words.append(f"--initial-controllers={','.join(_voter(each, settings) for each in settings['controllers'])}")
    return words + list(values.get("options") or ())


def _voter(pod: str, settings: Settings) -> str:
    """All controllers must name the same directory ids, so these are derived from the pods' names."""
    host = host_of(pod, settings)
    directory_id = base64.urlsafe_b64encode(b"\x04" + hashlib.sha256(host.encode()).digest()[:15]).decode().rstrip("=")
    return f"{node_id_of(pod, settings)}@{host}:{PORTS['CONTROLLER']}:{directory_id}"
