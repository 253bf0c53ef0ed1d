"""The services beside the brokers do their work: Schema Registry, Kafka Connect and Kafka Manager."""

from __future__ import annotations

import json
import urllib.request
from typing import Any

from tests.packaging.compose.engine import CheckError, Project, wait_for
from tests.packaging.compose.records import FROM_INSIDE

FROM_MANAGER = "from-the-manager"


def _answer(url: str, body: object = None) -> Any:
    """Returns None while the service does not answer."""
    data = None if body is None else json.dumps(body).encode()
    try:
        with urllib.request.urlopen(
            urllib.request.Request(url, data, {"Content-Type": "application/json"}), timeout=30
        ) as got:
            return json.load(got)
    except OSError:
        return None


def registry_works(address: str) -> str:
    url = f"http://{address}/subjects"
    wait_for(lambda: _answer(f"{url}/a-value/versions", {"schema": '"string"'}), "a schema is taken")
    if _answer(url) != ["a-value"]:
        raise CheckError(f"the registry has the subjects {_answer(url)}")
    return "the registry takes a schema"


def connect_works(address: str) -> str:
    """A worker is healthy once it has read its three topics and joined its group."""
    url = f"http://{address}/health"
    wait_for(lambda: (_answer(url) or {}).get("status") == "healthy", "Connect is healthy")
    return "Connect has joined its group"


def manager_works(project: Project, service: str, node: str, bootstrap: str, brokers: int) -> str:
    def ask(*lines: str) -> list[str]:
        return project.compose("exec", "--no-TTY", service, "manager", stdin="\n".join(lines)).splitlines()[1:]

    def shown_ids() -> list[str] | None:
        ids, settings = ask("names\t/brokers/ids", "names\t/config/topics")
        return ids.split(",") if FROM_INSIDE in settings.split(",") and len(ids.split(",")) == brokers else None

    replicas = [int(each) for each in wait_for(shown_ids, "the manager sees all brokers and the topic")]
    ask(f"create\t/brokers/topics/{FROM_MANAGER}\t{json.dumps({'version': 1, 'partitions': {'0': replicas}})}")
    topics = ("exec", "--no-TTY", node, "kafka-topics", "--bootstrap-server", bootstrap, "--list")
    wait_for(lambda: FROM_MANAGER in project.compose(*topics).split(), "the manager's topic is there")
    return "the manager sees the cluster and creates a topic"
