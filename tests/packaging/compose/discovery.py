"""Three brokers and a ZooKeeper under load, while addresses change and ZooKeeper stops, dies and is emptied.

The brokers reach each other by their IP addresses, so no name helps them after they are recreated.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from protocol.ids import uuid_to_string
from tests.features.zookeeper.brokers import voters_at
from tests.packaging.compose.cluster import TOPIC, Load, all_consumed, until_in_sync
from tests.packaging.compose.engine import Check, CheckError, Project, docker, say, wait_for
from tests.packaging.compose.files import free_variables, project_of
from tests.support.librdkafka import cluster_of

NODES = {"kafka1": "PORT", "kafka2": "PORT2", "kafka3": "PORT3"}


def _broker(number: int, port: str) -> dict[str, Any]:
    return {
        "image": "wurstmeister/kafka",
        "ports": [f"127.0.0.1:${{{port}}}:9094"],
        "healthcheck": {"disable": True},
        "environment": {
            "HOSTNAME_COMMAND": "hostname -i",
            "KAFKA_BROKER_ID": number,
            "KAFKA_ZOOKEEPER_CONNECT": "zookeeper:2181",
            "KAFKA_LISTENERS": "INSIDE://:9092,OUTSIDE://:9094",
            "KAFKA_ADVERTISED_LISTENERS": f"INSIDE://_{{HOSTNAME_COMMAND}}:9092,OUTSIDE://127.0.0.1:${{{port}}}",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME": "INSIDE",
            "KAFKA_MIN_INSYNC_REPLICAS": 2,
            "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": 3,
        },
    }


FILE = {
    "name": "discovery",
    "services": {
        "zookeeper": {"image": "zookeeper"},
        **{name: _broker(number, port) for number, (name, port) in enumerate(NODES.items(), 1)},
        "squatter": {"image": "example/squatter", "stop_signal": "SIGKILL", "profiles": ["later"]},
    },
}


def check(*, keep: bool) -> Check:
    def run() -> str:
        ports = free_variables()
        with project_of(FILE, ports, keep=keep) as project:
            project.compose("up", "--detach")
            try:
                return _Run(project, ",".join(f"127.0.0.1:{ports[each]}" for each in NODES.values())).all()
            finally:
                project.compose("rm", "--force", "--stop", "--volumes", "squatter")

    return Check("discovery", run)


class _Run:
    def __init__(self, project: Project, bootstrap: str) -> None:
        self._project = project
        self._bootstrap = bootstrap
        self._admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})

    def all(self) -> str:
        self._until_up()
        self._admin.create_topics([NewTopic(TOPIC, 6, 3)])[TOPIC].result()
        cluster_id = cluster_of(self._admin).cluster_id
        compose = self._project.compose
        steps: dict[str, Callable[[], object]] = {
            "all brokers recreated with new addresses": self._move_all,
            "ZooKeeper stopped": lambda: compose("stop", "zookeeper"),
            "a broker restarted without ZooKeeper": lambda: compose("restart", "kafka1"),
            "ZooKeeper started": lambda: compose("start", "zookeeper"),
            "ZooKeeper killed and started": lambda: (compose("kill", "zookeeper"), compose("start", "zookeeper")),
            "ZooKeeper emptied, and a broker with it": lambda: self._empty("zookeeper", "kafka2"),
            "two brokers emptied": lambda: self._empty("kafka1", "kafka3"),
            "ZooKeeper emptied, all brokers with new addresses": lambda: self._move_all("zookeeper"),
        }
        with Load(self._bootstrap) as load:
            self._until_whole(load, "at first")
            for name, step in steps.items():
                began = time.monotonic()
                step()
                self._until_whole(load, name)
                say(f"{name}: whole again after {time.monotonic() - began:.0f} s")
        found = {self._meta(name)["cluster.id"] for name in NODES}
        if found != {cluster_id}:
            raise CheckError(f"the cluster was {cluster_id}, and the disks are of {found}")
        return f"one cluster; {all_consumed(self._bootstrap, load)}"

    def _until_whole(self, load: Load, when: str) -> None:
        self._until_up()
        disks = {self._meta(name)["directory.id"] for name in NODES}
        wait_for(lambda: set(map(uuid_to_string, voters_at(self._bootstrap).values())) == disks, f"{when}: all vote")
        until_in_sync(self._admin, when)
        load.more()

    def _until_up(self) -> None:
        for address in self._bootstrap.split(","):
            wait_for(partial(voters_at, address), f"{address} serves clients")

    def _meta(self, service: str) -> dict[str, str]:
        text = self._project.compose("exec", "--no-TTY", service, "cat", "/var/lib/barnabas/data/meta.properties")
        return dict(re.findall(r"^([a-z.]+)=(.*)$", text, re.MULTILINE))

    def _addresses(self) -> dict[str, str]:
        form = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
        return {
            each["Service"]: docker("inspect", "-f", form, each["ID"]).strip()
            for each in self._project.containers(*NODES)
        }

    def _move_all(self, *emptied: str) -> None:
        """Other containers take the old addresses meanwhile."""
        before, compose = self._addresses(), self._project.compose
        compose("kill", *NODES)
        squatters = len(self._project.containers("squatter")) + len(NODES) + len(emptied)
        compose("up", "--detach", "--scale", f"squatter={squatters}", "squatter")
        if emptied:
            self._empty(*emptied)
        compose("up", "--detach", "--force-recreate", *NODES)
        if set(before.values()) & set(self._addresses().values()):
            raise CheckError(f"the brokers had {before}, and have {self._addresses()}")

    def _empty(self, *services: str) -> None:
        self._project.compose("kill", *services)
        self._project.compose("up", "--detach", "--force-recreate", "--renew-anon-volumes", *services)
