"""Every node is killed and every disk deleted, while the clients keep running."""

from __future__ import annotations

import json
import re
import shutil
import time
from contextlib import ExitStack
from datetime import datetime

import pytest
from confluent_kafka import KafkaException

from commands.main import main
from config.backup_secret import SECRET_VARIABLE
from storage.remote.opening import open_store
from tests.features.restore.bank import HALF, TRANSFERS, Bank
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.encrypted_backups import ENCRYPTED, SECRET_TEXT, find_readable
from tests.support.files_check import assert_sound
from tests.support.kafka_peer import java_available
from tests.support.librdkafka import produce
from tests.support.needs import needs_tool
from tests.support.ports import free_ports
from tests.support.registry import ask, record_schema
from tests.support.s3_server import S3Server
from tests.support.waiting import DEADLINE_S, wait_until

INTERNAL = ("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")


def properties(url, size, interval_ms):
    return {
        "barnabas.backup.url": url,
        "barnabas.backup.interval.ms": str(interval_ms),
        "log.cleaner.backoff.ms": "500",
        "metrics.port": "-1",
        **{f"{topic}.replication.factor": str(size) for topic in INTERNAL},
        **{f"{topic}.num.partitions": "3" for topic in INTERNAL},
        **{f"{topic}.min.isr": str(min(size, 2)) for topic in INTERNAL[1:]},
        **{f"group.{kind}.{key}heartbeat.interval.ms": "200" for kind in ("consumer", "share") for key in ("", "min.")},
    }


def now_ms():
    return time.time_ns() // 1_000_000


def register(port, name):
    def attempt():
        try:
            answer = ask(f"http://127.0.0.1:{port}", "POST", f"/subjects/{name}/versions", record_schema(name))
        except OSError:
            return None
        return answer.json.get("id")

    return wait_until(attempt, "the schema is registered")


class Commands:
    def __init__(self, capsys):
        self._capsys = capsys

    def run(self, *words, code=0):
        found = main([str(word) for word in words])
        output = self._capsys.readouterr()
        assert found == code, output
        return output.err if code else output.out

    def newest_point(self, url):
        main(["backup", "list", url, "-n", "1", "--json"])
        row = json.loads(self._capsys.readouterr().out or "null")
        return row and {**row, "time_ms": datetime.fromisoformat(row["time"]).timestamp() * 1000}

    def await_point(self, url):
        """Waits until the backup has everything that has happened so far."""
        since_ms = now_ms()
        wait_until(lambda: (row := self.newest_point(url)) and row["complete"] and row["time_ms"] > since_ms, "a point")


def lose_and_restore(cluster, commands, *, then_on_kafka=False, loss_after_s=0.0):
    """Only transfers after the newest point may be lost. test_points.py checks its age, in virtual time."""
    url, nodes = cluster.properties["barnabas.backup.url"], list(cluster.nodes.values())
    (registry_port,) = free_ports(1)
    nodes[0].extra["gateway.registry.port"] = str(registry_port)
    bank = Bank(cluster.bootstrap)
    with ExitStack() as stack:
        stack.enter_context(running_cluster(cluster))
        stack.callback(bank.close)
        bank.open(len(nodes))
        kept_id = register(registry_port, "Kept")
        bank.await_transfers(20)
        with bank.client() as client:
            wait_until(lambda: bank.has_positions(client), "all readers have committed")
        slow_teller = bank.begin_half_transfer()
        commands.await_point(url)
        assert json.loads(commands.run("backup", "status", "-b", cluster.bootstrap, "--json"))["state"] == "ok"
        time.sleep(loss_after_s)
        lost_id = register(registry_port, "Lost")

        last_before = bank.last_number
        for node in nodes:
            node.send(9)
        cluster.kill()
        for node in nodes:
            shutil.rmtree(node.data)

        assert json.loads(commands.run("backup", "verify", url, "--all", "--json"))["intact"]
        point = commands.newest_point(url)
        flags = [] if cluster.is_static else ["--initial-controllers", cluster.initial_controllers()]
        assert "--force" in commands.run("restore", url, "-c", nodes[0].properties_file, *flags, code=1)
        for node in nodes:
            commands.run("restore", url, "-c", node.properties_file, *flags, *["--force"] * (node is nodes[0]))
            assert_sound(node.data)
        if then_on_kafka:
            for node in nodes:
                shutil.copytree(node.data, node.directory / "restored")

        for node in nodes:
            node.launch()
        for node in nodes:
            node.await_ready()
        with pytest.raises(KafkaException):
            slow_teller.produce(TRANSFERS, f"{HALF} 1000000", partition=1)
            slow_teller.commit_transaction(DEADLINE_S)
        bank.await_transfers(20)
        bank.await_readers([number for number in list(bank.committed_at_ms) if number > last_before + 1])
        assert register(registry_port, "Kept") == kept_id
        assert register(registry_port, "New") > lost_id
        commands.await_point(url)
        bank.close()

        restored = bank.check()
        missing = [at_ms for number, at_ms in bank.committed_at_ms.items() if number not in restored]
        assert HALF not in restored
        assert all(point["time_ms"] <= at_ms for at_ms in missing)
        assert restored >= {number for number in bank.committed_at_ms if number > last_before}
        for node in nodes:
            node.ask_to_stop()
        for node in nodes:
            node.stop()
            node.check_files()
        assert json.loads(commands.run("backup", "verify", url, "--all", "--json"))["intact"]
        if then_on_kafka:
            check_on_kafka(cluster, bank, {number for number in restored if number <= last_before})


def check_on_kafka(cluster, bank, expected):
    for node in cluster.nodes.values():
        shutil.rmtree(node.data)
        (node.directory / "restored").rename(node.data)
        node.is_kafka = True
        node.launch()
    for node in cluster.nodes.values():
        node.await_ready()
    assert bank.check() == expected
    assert produce(cluster.bootstrap, TRANSFERS, [b"0 0"], {"enable.idempotence": True})
    for node in cluster.nodes.values():
        # Kafka also logs errors for requests that race with its first election.
        assert not re.findall(
            r".* (?:ERROR|WARN) \S*(?:storage|kafka\.log|coordinator|image)\S* .*", node.log_since_start()
        )


@pytest.mark.parametrize(
    "is_encrypted",
    [False, pytest.param(True, marks=pytest.mark.long)],
    ids=["plain", "encrypted"],
)
def test_one_node_is_restored_from_a_folder(tmp_path, capsys, monkeypatch, is_encrypted):
    if is_encrypted:
        monkeypatch.setenv(SECRET_VARIABLE, SECRET_TEXT)
    (tmp_path / "backup").mkdir()
    settings = properties(f"file://{tmp_path}/backup", 1, 500) | (ENCRYPTED if is_encrypted else {})
    cluster = Cluster(tmp_path, [COMBINED], settings, is_static=True)
    lose_and_restore(cluster, Commands(capsys))


@pytest.mark.long
def test_three_nodes_are_restored_from_an_encrypted_backup_in_s3(tmp_path, capsys, monkeypatch):
    with S3Server(tmp_path / "s3") as s3:
        for name, value in {**s3.environ, SECRET_VARIABLE: SECRET_TEXT}.items():
            monkeypatch.setenv(name, value)
        cluster = Cluster(tmp_path, properties=properties(s3.url("backup"), 3, 1000) | ENCRYPTED, is_static=False)
        lose_and_restore(cluster, Commands(capsys))
        assert not find_readable(open_store(s3.location("backup")), [TRANSFERS, "slow-teller", "auditors", "Kept"])


@pytest.mark.long
@pytest.mark.parametrize("is_static", [True, False], ids=["static-quorum", "dynamic-quorum"])
def test_three_nodes_are_restored_from_s3_and_open_in_apache_kafka(tmp_path, capsys, monkeypatch, is_static):
    needs_tool(java_available(), "Java")
    with S3Server(tmp_path / "s3") as s3:
        for name, value in s3.environ.items():
            monkeypatch.setenv(name, value)
        cluster = Cluster(tmp_path, properties=properties(s3.url("backup"), 3, 5000), is_static=is_static)
        lose_and_restore(cluster, Commands(capsys), then_on_kafka=True, loss_after_s=4.0)
