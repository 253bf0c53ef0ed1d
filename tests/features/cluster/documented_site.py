"""The machines of the manual's examples, as directories and ports of this one."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

from tests.support.librdkafka import producer
from tests.support.manual import PAGES
from tests.support.node import ROOT, NodeWithFile
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S, wait_until

CLUSTER_ID = "3Ctm6m4nRDyB6RY0SkyzLQ"
ADDRESS = re.compile(r"(?:host\d\.example|localhost|127\.0\.0\.1):\d+")
INTERNAL_TOPICS = ("__consumer_offsets", "__transaction_state", "__share_group_state")
BLOCKS = {
    f"{name}-{number}": block
    for name, page in PAGES.items()
    for number, block in enumerate(re.findall(r"^```properties\n(.*?)^```", page.read_text(), re.M | re.S), 1)
}
NODE_FILES = {name: block for name, block in BLOCKS.items() if re.search(r"^process\.roles=", block, re.M)}


class Site:
    """The reader's machines, as directories and ports of this one."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.directory = directory
        self._stack = stack
        self._ports = {}
        self.bootstrap = self.localize("host1.example:9092")
        self.options = []
        self.client_settings = {}

    def localize(self, text):
        def replace(match):
            host, port = match[0].split(":")
            key = (host if host.startswith("host") else "host1.example"), port
            if key not in self._ports:
                self._ports[key] = free_ports(1)[0]
            return f"{'localhost' if host == 'localhost' else '127.0.0.1'}:{self._ports[key]}"

        return ADDRESS.sub(replace, text).replace("=certificates/", f"={self.directory}/certificates/")

    def start(self, text, node_id=1, formatting=None):
        directory = self.directory / f"node{node_id}"
        directory.mkdir(exist_ok=True)
        text = re.sub(r"^listeners=.*", lambda line: line[0].replace("host1", f"host{node_id}"), text, flags=re.M)
        text = re.sub(r"^log\.dirs=.*", f"log.dirs={directory}/data", text, flags=re.M)
        file = directory / "server.properties"
        file.write_text(self.localize(text).replace("node.id=1", f"node.id={node_id}") + "metrics.port=-1\n")
        if formatting:
            run("format", "-t", CLUSTER_ID, "-c", str(file), formatting)
        node = NodeWithFile(directory, file)
        self._stack.callback(node.kill)
        node.spawn({"CLUSTER_ID": CLUSTER_ID})
        process = node.process
        assert process is not None
        wait_until(lambda: "Kafka Server started" in node.log_text() or process.poll(), "the node has started")
        assert process.poll() is None, node.log_text()
        return node

    def use_certificates(self):
        certificates = self.directory / "certificates"
        script = ["sh", str(ROOT / "ops/certificates.sh"), str(certificates), "node1", "admin"]
        subprocess.run(script, check=True, capture_output=True)
        text = self.localize(next(block for block in BLOCKS.values() if "certificates/admin.pem" in block))
        (self.directory / "admin.properties").write_text(text)
        self.bootstrap = re.findall(r"bootstrap\.servers=(.*)", text)[0]
        self.options = ["--command-config", str(self.directory / "admin.properties")]
        self.client_settings = {
            "security.protocol": "SSL",
            "ssl.ca.location": str(certificates / "ca.pem"),
            "ssl.certificate.location": str(certificates / "admin.pem"),
            "ssl.key.location": str(certificates / "admin.pem"),
        }

    def run(self, *arguments, check=True):
        return run(*arguments, "-b", self.bootstrap, *self.options, check=check)

    def findings(self):
        found = map(json.loads, self.run("doctor", "--json", check=False).splitlines())
        return [each["text"] for each in found if each["kind"].startswith("internal-topic")]

    def use_all_features(self, word):
        """The group and the queue continue after the records of an earlier call."""
        self.run("produce", "orders", f"plain-{word}")
        transactional = producer(self.bootstrap, {**self.client_settings, "transactional.id": "shop"})
        transactional.init_transactions(DEADLINE_S)
        transactional.begin_transaction()
        transactional.produce("orders", f"committed-{word}".encode())
        transactional.commit_transaction(DEADLINE_S)
        for reader in (("--group", "readers", "--read-committed"), ("--queue", "workers")):
            assert self.run("consume", "orders", *reader, "-n", "2", "-f", "%v ") == f"plain-{word} committed-{word} "


def run(*arguments, check=True):
    command = [sys.executable, "-m", "barnabas", *arguments]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120, check=False)
    assert not check or result.returncode == 0, result.stderr
    return result.stdout
