"""The installation under test: its nodes, its object store, its application and the administrator's commands."""

from __future__ import annotations

import json
import os
import secrets
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.faults.soak.access import Access
from tests.faults.soak.ledger import Ledger
from tests.support.certificate_files import CertificateFolder
from tests.support.cluster import BROKER, COMBINED
from tests.support.launcher import ROOT, ServerProcess
from tests.support.long_runs import say
from tests.support.ports import free_ports
from tests.support.releases import write_source_archive
from tests.support.s3_server import S3Server
from tests.support.secured_cluster import ADMIN, MECHANISM, SecuredCluster, node_name

CURRENT = (sys.executable, "-m", "barnabas")
VOTERS = (1, 2, 3)
EXTRA_BROKER = 4
DEADLINE_S = 300.0

# Days become minutes. The proportions between the limits stay roughly those of the defaults.
SHORTENED = {
    "log.roll.ms": "60000",
    "log.retention.check.interval.ms": "10000",
    "log.segment.delete.delay.ms": "5000",
    "log.cleaner.delete.retention.ms": "240000",
    "offsets.retention.minutes": "5",
    "offsets.retention.check.interval.ms": "20000",
    "transactional.id.expiration.ms": "300000",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "30000",
    "producer.id.expiration.ms": "300000",
    "metadata.log.segment.ms": "120000",
    "metadata.log.max.snapshot.interval.ms": "60000",
    "metadata.max.retention.ms": "420000",
    "leader.imbalance.check.interval.seconds": "60",
    "remote.log.manager.task.interval.ms": "5000",
    "barnabas.tiered.failed.copy.delete.delay.ms": "60000",
    "rsm.config.fetch.chunk.cache.retention.ms": "30000",
    "barnabas.backup.interval.ms": "2000",
    "barnabas.backup.window.ms": "180000",
    "barnabas.lag.stuck.ms": "120000",
    "offsets.topic.num.partitions": "6",
    "transaction.state.log.num.partitions": "6",
    "share.coordinator.state.topic.num.partitions": "4",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "4",
}


class SoakNode(ServerProcess):
    deadline_s = DEADLINE_S
    poll_s = 0.2

    def __init__(self, site: Installation, node_id: int, program: Sequence[str]) -> None:
        super().__init__(site.directory / node_name(node_id))
        self.id = node_id
        self.storage_tool = self.program = program
        self._site = site
        names = ("CLIENTS", "BROKERS", "CONTROLLER") if node_id in VOTERS else ("CLIENTS", "BROKERS")
        self.addresses = {name: f"127.0.0.1:{free_ports(1)[0]}" for name in names}
        self.metrics_port, self.registry_port = free_ports(2)

    def command(self) -> list[str]:
        return [*self.program, "serve", str(self.properties_file)]

    def settings(self) -> dict[str, str]:
        site = self._site
        of_voter = {
            "controller.quorum.auto.join.enable": "true",
            "barnabas.apply.file": str(site.cluster_file),
            "gateway.registry.port": str(self.registry_port),
            "gateway.registry.config": str(site.directory / f"registry{self.id}.properties"),
        }
        return {
            "node.id": str(self.id),
            "process.roles": COMBINED if self.id in VOTERS else BROKER,
            "log.dirs": str(self.data),
            "listeners": ",".join(f"{name}://{address}" for name, address in self.addresses.items()),
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.bootstrap.servers": site.addresses("CONTROLLER"),
            "default.replication.factor": "3",
            "min.insync.replicas": "2",
            "auto.create.topics.enable": "false",
            "metrics.port": str(self.metrics_port),
            "barnabas.tiered.url": site.store.url("tiered"),
            "barnabas.backup.url": site.backup_url,
            **SecuredCluster.common(VOTERS),
            **site.key_stores(node_name(self.id)),
            **SHORTENED,
            **(of_voter if self.id in VOTERS else {}),
        }


class ApplicationProcess(ServerProcess):
    deadline_s = DEADLINE_S

    def __init__(self, access: Access, slowdown: float) -> None:
        super().__init__(access.directory, "application.log")
        self._arguments = [str(access.directory), str(slowdown), access.bootstrap, *access.registries]

    def command(self) -> list[str]:
        return [sys.executable, "-m", "tests.faults.soak.application", *self._arguments]


class Installation:
    def __init__(self, directory: Path, program: Sequence[str], slowdown: float) -> None:
        """Writes the files, and starts nothing. The voters first run `program`."""
        self.directory = directory
        self.ledger = Ledger(directory)
        self.store = S3Server(directory / "store")
        self.backup_url = self.store.url("backup")
        self.cluster_file = Path(shutil.copy(Path(__file__).with_name("cluster.yaml"), directory))
        self.targets_file = directory / "targets.json"
        self.voters = [SoakNode(self, node_id, program) for node_id in VOTERS]
        self.nodes = {node.id: node for node in (*self.voters, SoakNode(self, EXTRA_BROKER, CURRENT))}
        registries = [f"https://127.0.0.1:{node.registry_port}" for node in self.voters]
        self.access = Access(directory, self.addresses("CLIENTS"), registries)
        self.application = ApplicationProcess(self.access, slowdown)
        self._authority = CertificateFolder(directory / "certificates")
        self._environment = self.store.environ | {
            "BARNABAS_COMMAND_CONFIG": str(directory / "admin.properties"),
            "BARNABAS_SCHEMA_REGISTRY": ",".join(registries),
        }
        self.issue_certificates()
        self._write_client_files()
        self.set_scrape_targets(*self.voters)

    def _write_client_files(self) -> None:
        for user in ("app", "deploy", "registry"):
            (self.directory / f"{user}.password").write_text(secrets.token_hex(8))
        admin = {
            "bootstrap.servers": self.addresses("BROKERS"),
            "security.protocol": "SSL",
            "basic.auth.user.info": f"deploy:{self.access.password('deploy')}",
        }
        self._write_properties("admin", admin | self.key_stores(ADMIN))
        registry = {
            "host.name": "127.0.0.1",
            "kafkastore.security.protocol": "SASL_SSL",
            "kafkastore.sasl.mechanism": MECHANISM,
            "kafkastore.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required "
            f'username="registry" password="{self.access.password("registry")}";',
        }
        for node_id in VOTERS:
            self._write_properties(f"registry{node_id}", registry | self.key_stores(node_name(node_id)))

    def _write_properties(self, name: str, values: Mapping[str, str]) -> None:
        (self.directory / f"{name}.properties").write_text("".join(f"{key}={value}\n" for key, value in values.items()))

    def addresses(self, listener: str) -> str:
        return ",".join(node.addresses[listener] for node in self.voters)

    def key_stores(self, name: str) -> dict[str, str]:
        return {
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(self._authority.directory / f"{name}.pem"),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": str(self._authority.file),
        }

    def issue_certificates(self) -> None:
        for name in (ADMIN, *map(node_name, self.nodes)):
            self._authority.issue(name)

    def set_scrape_targets(self, *nodes: SoakNode) -> None:
        self.targets_file.write_text(json.dumps([{"targets": [f"127.0.0.1:{node.metrics_port}" for node in nodes]}]))

    def start(self, *nodes: SoakNode) -> None:
        for node in nodes:
            node.spawn(self._environment)
        for node in nodes:
            node.await_ready()

    def attempt(self, *words: object) -> subprocess.CompletedProcess[str]:
        """Runs a command as the administrator."""
        return subprocess.run(
            [*CURRENT, *map(str, words)],
            cwd=ROOT,
            env=os.environ | self._environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=DEADLINE_S,
        )

    def run(self, *words: object) -> str:
        """Runs a command that must succeed, and returns its output."""
        line = " ".join(map(str, words))
        say(f"$ barnabas {line}")
        done = self.attempt(*words)
        if done.returncode:
            self.ledger.add_problem(f"`{line}` exits with {done.returncode}: {(done.stdout + done.stderr)[-1500:]}")
        return done.stdout

    def close(self) -> None:
        for each in (self.application, *self.nodes.values()):
            each.kill()
        self.store.stop()


def install_release(commit: str, directory: Path) -> Sequence[str]:
    """Installs a commit of this repository into its own virtual environment, and returns its command."""
    source, environment = directory / "release.tar", directory / "release"
    write_source_archive(commit, source)
    subprocess.run([sys.executable, "-m", "venv", environment], check=True)
    subprocess.run([environment / "bin/pip", "install", "--quiet", source], check=True)
    return [str(environment / "bin/barnabas")]
