"""Each framework of docs/develop/client-frameworks.md starts on three nodes from `init`, with that page's lines."""

import json
import re
import shlex
import textwrap
from urllib.request import Request, urlopen

import pytest
from confluent_kafka.admin import AdminClient

from tests.features.guide.generated_cluster import generated_cluster, open_shell, reading
from tests.kafka.ecosystem.flink.releases import FLINK_2_2, jars
from tests.support.kafka_commands import Commands
from tests.support.kafka_peer import EARLIER, java_command, logger_jar
from tests.support.manual import blocks, section
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.virtualenvs import install_packages
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.long

PRODUCTS = ("book", "lamp", "pen")
ORDERS = PRODUCTS * 10
COUNTS = [f"{product}: {count}" for product in PRODUCTS for count in range(1, 11)]


@pytest.fixture(scope="module")
def first(tmp_path_factory):
    with generated_cluster(tmp_path_factory.mktemp("frameworks")) as (node, *_):
        for partition in range(3):
            node.run("produce", "shop.orders", "-p", partition, *ORDERS[10 * partition : 10 * partition + 10])
        node.run("client", "lag", "--monitor")
        yield node


@pytest.fixture
def shell(first, tmp_path):
    return open_shell(first, tmp_path)


@pytest.fixture
def check_replicas(first):
    """Checks that new topics have all the words in their names, and that each new topic has three replicas."""
    monitor = AdminClient(json.loads((first.folder.parent / "lag/confluent-kafka.json").read_text()))
    before = monitor.list_topics(timeout=DEADLINE_S).topics

    def check(*words):
        replicas = {
            name: {len(each.replicas) for each in topic.partitions.values()}
            for name, topic in monitor.list_topics(timeout=DEADLINE_S).topics.items()
            if name not in before
        }
        assert [word for word in words if word not in " ".join(replicas)] == []
        assert replicas == {name: {3} for name in replicas}

    return check


def prepare(shell, title):
    """Follows a section up to its last command, which it returns."""
    text = section("develop/client-frameworks", title)
    shell.save_files(text)
    if packages := re.search("`pip install (.+?)`", text):
        shell.environment["PATH"] = f"{install_packages(shlex.split(packages[1]))}:{shell.environment['PATH']}"
    *steps, start = "".join(blocks("develop/client-frameworks", title, "sh")).splitlines()
    shell.run("\n".join(steps))
    return start


def install_script(shell, name, main_class):
    """Maven has Kafka's jars, but not the scripts that start them."""
    line = java_command(main_class, version=EARLIER, heap="512m", first=[logger_jar()], with_programs=False)
    script = shell.folder / name
    script.write_text(f'#!/bin/sh\nexec {shlex.join(line)} "$@"\n')
    script.chmod(0o755)
    shell.environment["PATH"] = f"{shell.folder}:{shell.environment['PATH']}"


def expect_values(wait_for, client_folder, topic, expected):
    with reading(client_folder, topic) as read:
        wait_for(lambda _: len(read()) >= len(expected))
        assert read() == sorted(expected)


def test_connect(shell, check_replicas):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    shell.replacements = {"127.0.0.1:8083": address}
    install_script(shell, "connect-distributed.sh", "org.apache.kafka.connect.cli.ConnectDistributed")
    source, sink = shell.folder / "source.txt", shell.folder / "sink.txt"
    source.write_text("".join(f"{each}\n" for each in COUNTS))
    sink.touch()
    connectors = {
        "source": {"connector.class": "FileStreamSource", "file": str(source), "topic": "lines"},
        "sink": {"connector.class": "FileStreamSink", "file": str(sink), "topics": "lines"},
    }
    with shell.running(prepare(shell, "Kafka Connect")) as wait_for:
        wait_for(lambda output: "Kafka Connect started" in output)
        wait_for(lambda output: "Session key updated" in output)
        for name, config in connectors.items():
            body = json.dumps({"name": name, "config": config}).encode()
            request = Request(f"http://{address}/connectors", body, {"Content-Type": "application/json"})
            urlopen(request, timeout=DEADLINE_S).close()
            expect_values(wait_for, shell.folder / "connect", "lines", COUNTS)
        wait_for(lambda _: sorted(sink.read_text().splitlines()) == sorted(COUNTS))
    check_replicas("connect.configs", "connect.offsets", "connect.status", "lines")


def test_mirror_maker(first, shell, check_replicas):
    install_script(shell, "connect-mirror-maker.sh", "org.apache.kafka.connect.mirror.MirrorMaker")
    with running_node(shell.folder / "old") as old:
        Commands(old.bootstrap).text(f"produce orders {' '.join(ORDERS)}")
        Commands(old.bootstrap).text(f"consume orders -g billing -n {len(ORDERS)}")
        shell.replacements = {"managed.example:9092": old.bootstrap, "host1.example:9092": f"127.0.0.1:{first.port}"}
        settings = textwrap.dedent(blocks("start/migrate", "From a managed cluster", "properties")[0])
        (shell.folder / "mirror.properties").write_text(shell.adapt(settings))

        def count_consumed():
            rows = first.run("group", "export", "billing", "--json", code=None).stdout.splitlines()
            return sum(json.loads(row)["offset"] for row in rows)

        with shell.running(prepare(shell, "MirrorMaker 2")) as wait_for:
            wait_for(lambda output: "Kafka MirrorMaker started" in output)
            expect_values(wait_for, shell.folder / "mirror", "orders", ORDERS)
            wait_for(lambda _: count_consumed() == len(ORDERS))
    check_replicas("orders", "mm2-configs", "mm2-offsets", "mm2-status", "mm2-offset-syncs", "checkpoints")


def test_flink(shell, check_replicas):
    assert all(version in section("develop/client-frameworks", "Flink") for version in FLINK_2_2)
    (shell.folder / "libs").symlink_to(jars(FLINK_2_2))
    shell.environment["JDK_JAVA_OPTIONS"] += f" -Xmx512m '-Djava.io.tmpdir={shell.folder}'"
    with shell.running(prepare(shell, "Flink")) as wait_for:
        wait_for(lambda output: "to RUNNING" in output)
        expect_values(wait_for, shell.folder / "shop", "shop.copies", ORDERS)
    assert "to FAILED" not in (shell.folder / "output").read_text()  # Flink would restart the job by itself.
    check_replicas("shop.copies")


def test_quix_streams(shell, check_replicas):
    with shell.running(prepare(shell, "Quix Streams")) as wait_for:
        expect_values(wait_for, shell.folder / "reports", "reports.counts", COUNTS)
    check_replicas("changelog__reports.", "repartition__reports.")


def test_faust(shell, check_replicas):
    with shell.running(prepare(shell, "Faust")) as wait_for:
        expect_values(wait_for, shell.folder / "shop", "shop.totals", COUNTS)
    check_replicas("-changelog", "-repartition", "__leader")


@pytest.mark.parametrize("library", ["confluent", "kafka"])
def test_faststream(shell, check_replicas, library):
    topic = f"shop.receipts-{library}"
    shell.replacements = {"shop.receipts": topic}
    start = prepare(shell, "FastStream")
    [connection] = [
        each for each in blocks("develop/client-frameworks", "FastStream", "python") if f"faststream.{library} " in each
    ]
    (shell.folder / "connection.py").write_text(connection)
    with shell.running(start) as wait_for:
        expect_values(wait_for, shell.folder / "shop", topic, [f"receipt for {each}" for each in ORDERS])
    check_replicas(topic)
