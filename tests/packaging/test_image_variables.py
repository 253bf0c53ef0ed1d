"""The variables that only the image's scripts read, without Docker: those of debezium/kafka, password files, and
options for formatting. tests/packaging/test_products.py has real containers."""

import subprocess

import pytest

from config.properties import UsesZooKeeperError, load_node_config
from tests.support.image import image_script
from tests.support.launcher import ROOT
from tests.support.needs import needs_linux
from zookeeper.discovery.settings import OldSettings

pytestmark = pytest.mark.extended

SCRIPT = """
    set -o errexit -o nounset
    . "$0"
    own_address() { echo 10.0.0.7; }
    DATA=$1
    read_debezium_variables
    export KAFKA_LOG_DIRS=$DATA
    keep_node_id_of_data
    env
"""


@pytest.fixture
def translate(tmp_path):
    needs_linux("the image's scripts are for Linux")

    def run(**environ):
        command = ["bash", "-c", SCRIPT, ROOT / "ops/docker/files/opt/barnabas/docker/node.sh", tmp_path]
        done = subprocess.run(command, env={"PATH": "/usr/bin:/bin", **environ}, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        found = dict(line.split("=", 1) for line in done.stdout.splitlines() if line.startswith("KAFKA_"))
        del found["KAFKA_LOG_DIRS"]
        return found

    return run


@pytest.mark.parametrize(
    ("environ", "node_id", "listeners", "advertised"),
    [
        ({"NODE_ROLE": "combined"}, 1, "PLAINTEXT://:9092 CONTROLLER://:9093", "PLAINTEXT://10.0.0.7:9092"),
        (
            {"BROKER_ID": "2", "KAFKA_CONTROLLER_QUORUM_VOTERS": "2@a:9093", "KAFKA_PORT": "tcp://10.0.0.1:1"},
            2,
            "PLAINTEXT://:9092 CONTROLLER://:9093",
            "PLAINTEXT://10.0.0.7:9092",
        ),
        (
            {
                "ADVERTISED_HOST_NAME": "a",
                "ADVERTISED_PORT": "1",
                "HOST_NAME": "b",
                "PORT": "2",
                "CONTROLLER_PORT": "3",
            },
            1,
            "PLAINTEXT://b:2 CONTROLLER://b:3",
            "PLAINTEXT://a:1",
        ),
        (
            {
                "NODE_ROLE": "broker",
                "NODE_ID": "5",
                "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:9093",
                "HOST_NAME": "0.0.0.0",
            },
            5,
            "PLAINTEXT://:9092",
            "PLAINTEXT://10.0.0.7:9092",
        ),
        ({"NODE_ROLE": "controller", "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:9093"}, 1, "CONTROLLER://:9093", ""),
        (
            {"NODE_ROLE": "combined", "NODE_ID": "5", "KAFKA_NODE_ID": "6", "ADVERTISED_HOST_NAME": "a"}
            | {"KAFKA_ADVERTISED_LISTENERS": "SASL_PLAINTEXT://b:1"},
            6,
            "SASL_PLAINTEXT://0.0.0.0:1 CONTROLLER://127.0.0.1:0",
            "SASL_PLAINTEXT://b:1",
        ),
    ],
)
def test_debeziums_variables_configure_a_node(translate, environ, node_id, listeners, advertised):
    config = load_node_config(None, translate(**environ)).config
    assert (config.node_id, config.offsets_topic_replication_factor) == (node_id, 1)
    assert " ".join(map(str, config.listeners)) == listeners
    assert " ".join(map(str, config.advertised_listeners)) == advertised


def test_zookeeper_connect_counts_unless_kraft_is_selected(translate, tmp_path):
    with pytest.raises(UsesZooKeeperError) as caught:
        load_node_config(None, translate(ZOOKEEPER_CONNECT="z:2181", BROKER_ID="3"))
    old = OldSettings(caught.value.given)
    assert (old.given["zookeeper.connect"], old.node_id, old.advertised.host) == ("z:2181", 3, "10.0.0.7")
    assert translate(ZOOKEEPER_CONNECT="z:2181", CLUSTER_ID="id") == {}
    (tmp_path / "meta.properties").write_text("node.id=1\n")
    assert translate(ZOOKEEPER_CONNECT="z:2181") == {}
    (tmp_path / "barnabas-roster.json").touch()
    assert "KAFKA_ZOOKEEPER_CONNECT" in translate(ZOOKEEPER_CONNECT="z:2181")


def test_variables_of_other_programs_change_nothing(translate, tmp_path):
    stray = {"PORT": "8080", "HOST_NAME": "web", "NODE_ID": "web-1", "NODE_ROLE": "worker", "LOG_LEVEL": "verbose"}
    assert translate(**stray) == {}
    own = {"KAFKA_PROCESS_ROLES": "broker", "KAFKA_NODE_ID": "2", "KAFKA_LOG4J_ROOT_LOGLEVEL": "INFO"}
    assert translate(**own, NODE_ID="7", NODE_ROLE="broker", ADVERTISED_HOST_NAME="a", LOG_LEVEL="off") == own
    assert translate(NODE_ID="7", LOG_LEVEL="warn") == {"KAFKA_NODE_ID": "7", "KAFKA_LOG4J_ROOT_LOGLEVEL": "warn"}
    (tmp_path / "meta.properties").write_text("node.id=1\n")
    assert translate(NODE_ID="7") == {"KAFKA_NODE_ID": "1"}


def test_scram_users_from_a_file_log_in_and_a_changed_password_gets_a_warning():
    said = image_script("""
        echo first-secret > tmp/password
        env=(KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://localhost:9092 KAFKA_CLIENT_USERS=alice
            KAFKA_CLIENT_PASSWORDS_FILE=/tmp/password KAFKA_TLS_CLIENT_AUTH=hush-secret)
        cat > tmp/client.properties << END
security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\
    username=alice password="first-secret";
END
        begin log /run.sh
        image topic create orders --command-config /tmp/client.properties
        stop
        cat log
        echo ---
        echo second-secret > tmp/password
        begin log /run.sh
        stop
        cat log
    """)
    first, second = said.split("---\n")
    assert "secret" not in said
    for log in (first, second):
        assert log.count("about security are ignored: KAFKA_TLS_CLIENT_AUTH\n") == 1
    assert "another SCRAM password" not in first
    assert "1 of its users have another SCRAM password" in second


def test_a_mounted_file_names_the_variables_about_security_that_it_replaces():
    said = image_script("""
        cp opt/kafka/config/kraft/server.properties bitnami/kafka/config/
        env=(KAFKA_CFG_AUTHORIZER_CLASS_NAME=hush KAFKA_CLIENT_PASSWORDS=hush KAFKA_CFG_NUM_PARTITIONS=2
            'STORAGE_FORMAT_ARGS=--release-version 3.6')
        begin log /etc/kafka/docker/run
        stop
        cat log
    """)
    assert "starts from a file: KAFKA_CFG_AUTHORIZER_CLASS_NAME, KAFKA_CLIENT_PASSWORDS\n" in said
    assert "hush" not in said
    assert "/tmp/kraft-combined-logs with metadata.version 3.6" in said


@pytest.mark.parametrize(
    "command",
    [
        "/etc/confluent/docker/run",
        pytest.param("/etc/kafka/docker/run", marks=pytest.mark.long),
        pytest.param("/run.sh", marks=pytest.mark.long),
        pytest.param("CUSTOM_INIT_SCRIPT=true start-kafka.sh", marks=pytest.mark.long),
    ],
)
def test_every_start_script_formats_the_mounted_folder_for_an_older_release(command):
    said = image_script(f"""
        env=(KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
            KAFKA_LISTENERS=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
            KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093 'STORAGE_FORMAT_ARGS=--release-version 3.6')
        volume /var/lib/kafka/data 1000:0
        begin log env {command}
        stop
        cat log
    """)
    assert "/var/lib/kafka/data with metadata.version 3.6" in said
    assert "using the data in /var/lib/kafka/data" in said


def test_redpandas_commands_name_the_recipe():
    said = image_script("""
        ! image redpanda start --smp 1
        ! image start --smp 1
        ! image rpk cluster info
        image id -u appuser
    """)
    assert said.count('"In place of Redpanda" in start/containers.md') == 3
    assert said.endswith("\n1000\n")
    assert "\n## In place of Redpanda\n" in (ROOT / "docs/start/containers.md").read_text()
