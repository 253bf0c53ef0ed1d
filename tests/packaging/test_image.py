"""The image takes the place of those of Apache Kafka: its scripts run in a root of their own, with the environments and
commands that compose files and Testcontainers give to apache/kafka, confluentinc/cp-kafka, bitnami/kafka and
wurstmeister/kafka. Real containers are for `make compose-test`."""

from __future__ import annotations

import base64
import os
import shlex
import sys
from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.support.certificates import Authority
from tests.support.image import image_script
from tests.support.key_stores import PASSWORD, key_store, trust_store
from tests.support.node import ROOT

pytestmark = pytest.mark.extended

TOPICS = "image kafka-topics.sh --bootstrap-server localhost:9092"


def variables(settings: Mapping[str, str]) -> str:
    return f"env=({shlex.join(f'{name}={value}' for name, value in settings.items())})"


KRAFT = {
    "KAFKA_NODE_ID": "1",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
    "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:9092",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9093",
    "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    "CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qk",
}
BITNAMI = {
    "ALLOW_PLAINTEXT_LISTENER": "yes",
    **{f"KAFKA_CFG_{name.removeprefix('KAFKA_')}": value for name, value in KRAFT.items() if name != "CLUSTER_ID"},
}

# A container's variables, its command, the mounted folder, and the data's expected location in it.
CONTAINERS = {
    "apache/kafka, of which nothing is said": ({}, "/etc/kafka/docker/run", "/var/lib/barnabas/data", "."),
    "apache/kafka": (
        KRAFT,
        "/etc/kafka/docker/run KAFKA_BROKER_RACK=here KAFKA_LOG_DIRS=/tmp/kraft-combined-logs",
        "/tmp/kraft-combined-logs",
        ".",
    ),
    "cp-kafka": (KRAFT, "/etc/confluent/docker/run", "/var/lib/kafka/data", "."),
    "bitnami/kafka": (
        BITNAMI,
        "/opt/bitnami/scripts/kafka/entrypoint.sh /opt/bitnami/scripts/kafka/run.sh",
        "/bitnami",
        "kafka/data",
    ),
    "bitnami/kafka, but for its name": (BITNAMI, "/etc/kafka/docker/run", "/bitnami/kafka", "data"),
    "wurstmeister/kafka": (
        {"KAFKA_ADVERTISED_HOST_NAME": "localhost", "KAFKA_CREATE_TOPICS": "a:2:1,b:1:1:compact"},
        "start-kafka.sh",
        "/kafka",
        "kafka-logs-container",
    ),
    "wurstmeister/kafka with commands": (
        {
            "HOSTNAME_COMMAND": "echo localhost",
            "BROKER_ID_COMMAND": "echo 7",
            "KAFKA_LISTENERS": "IN://:9092,OUT://:9094",
            "KAFKA_ADVERTISED_LISTENERS": "IN://localhost:9092,OUT://_{HOSTNAME_COMMAND}:9094",
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "IN:PLAINTEXT,OUT:PLAINTEXT",
            "KAFKA_INTER_BROKER_LISTENER_NAME": "IN",
            "CUSTOM_INIT_SCRIPT": "echo num.partitions=4 >> /opt/kafka/config/server.properties",
        },
        "start-kafka.sh",
        "/kafka",
        "kafka-logs-container",
    ),
}


@pytest.mark.long
@pytest.mark.parametrize("name", CONTAINERS)
def test_a_container_starts_like_the_image_that_it_replaces(name: str) -> None:
    environ, command, volume, folder = CONTAINERS[name]
    said = image_script(f"""
        {variables(environ)}
        volume {volume} 1000:0
        begin log {command}
        {TOPICS} --list
        image python3 /opt/barnabas/docker/ready.py
        ls .{volume}/{folder}
        image kafka-server-stop.sh
        wait $pid
        tail -n 1 log
    """)
    assert "meta.properties" in said.splitlines(), said
    assert "ready" in said.splitlines()
    assert said.endswith("stopped\n")
    if "KAFKA_CREATE_TOPICS" in environ:
        assert {"a", "b"} <= set(said.splitlines())


@pytest.mark.parametrize("command", ["/etc/kafka/docker/run", "/etc/confluent/docker/run", "start-kafka.sh", "/run.sh"])
def test_a_broker_with_zookeeper_waits_for_it(command: str) -> None:
    said = image_script(f"""
        env=(KAFKA_BROKER_ID=-1 KAFKA_ZOOKEEPER_CONNECT=127.0.0.2:2181/kafka)
        enter {command} > log 2>&1 & pid=$!
        until grep -qs 'waits for' log; do kill -0 $pid; sleep 0.1; done
        kill $pid
        wait $pid
        cat log
    """)
    assert "this node waits for ZooKeeper at 127.0.0.2:2181/kafka: it refuses connections" in said


# As Testcontainers for Python, Java, .NET and Node.js start an image that they assume is cp-kafka, with a ZooKeeper
# inside.
WITH_ZOOKEEPER = """
    echo clientPort=2181 > zookeeper.properties
    zookeeper-server-start zookeeper.properties &
    export KAFKA_ZOOKEEPER_CONNECT=localhost:2181
    export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://$(hostname):9092
"""
LISTENERS = {
    "KAFKA_LISTENERS": "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER",
    "KAFKA_BROKER_ID": "1",
}


@pytest.mark.parametrize(
    "steps",
    [
        ". /etc/confluent/docker/bash-config\n/etc/confluent/docker/configure\n/etc/confluent/docker/launch",
        "echo '' > /etc/confluent/docker/ensure\n/etc/confluent/docker/run",
        "sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure\n"
        "echo 'echo more >> /tmp/added' >> /etc/confluent/docker/configure\n/etc/confluent/docker/run",
    ],
)
def test_a_node_beside_its_own_zookeeper_is_alone(steps: str) -> None:
    said = image_script(f"""
        {variables(LISTENERS)}
        begin log sh -c {shlex.quote(WITH_ZOOKEEPER + steps)}
        image nc -z localhost 2181 || true
        image kafka-server-stop
        wait $pid || true
        cat log
    """)
    assert "[KafkaServer id=1] started" in said
    assert said.endswith("stopped\n")


@pytest.mark.parametrize(
    "steps",
    [
        # Testcontainers for Go, and for Python with KRaft
        "sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure\n"
        'echo \'kafka-storage format --ignore-formatted -t "$(kafka-storage random-uuid)" '
        "-c /etc/kafka/kafka.properties' >> /etc/confluent/docker/configure\n"
        "echo '' > /etc/confluent/docker/ensure\n/etc/confluent/docker/configure\n/etc/confluent/docker/launch",
        # compose files with a script that prepares cp-kafka for KRaft
        "sed -i 's/cub zk-ready/ignore zk-ready/' /etc/confluent/docker/ensure\n"
        'echo "kafka-storage format --ignore-formatted -t $(kafka-storage random-uuid) -c /etc/kafka/kafka.properties" '
        ">> /etc/confluent/docker/ensure\n/etc/confluent/docker/run",
        # compose files that do all by hand
        "cd /opt/kafka\nbin/kafka-storage.sh format -t $(bin/kafka-storage.sh random-uuid) "
        "-c config/kraft/server.properties\n"
        "bin/kafka-server-start.sh config/kraft/server.properties --override num.partitions=2",
    ],
)
def test_directories_are_formatted_by_hand(steps: str) -> None:
    said = image_script(f"""
        {variables(KRAFT)}
        begin log sh -c {shlex.quote(steps)}
        image kafka-server-stop
        wait $pid || true
        cat log
    """)
    assert "Formatting " in said
    assert "formatted /" not in said  # by itself
    assert said.endswith("stopped\n")


def test_a_volume_of_another_user_is_reported_with_the_remedy() -> None:
    said = image_script("""
        volume /bitnami 1001:0 755
        ! image /etc/kafka/docker/run
        user=1001:0
        begin log /etc/kafka/docker/run
        stop
        volume /bitnami 0:0 755
        user=1000:1000
        ! image /etc/kafka/docker/run
    """)
    assert "/bitnami belongs to user 1001, and this container runs as user 1000" in said
    assert 'user: "1001"' in said
    assert "/bitnami belongs to user 0" in said


@pytest.mark.parametrize("folder", ["/var/lib/barnabas/data", "/tmp/kraft-combined-logs"])
def test_the_node_starts_on_a_tmpfs(folder: str) -> None:
    image_script(f"""
        volume {folder} 0:0 "$(stat -c %a .{folder})"  # as Docker mounts it
        begin log /etc/kafka/docker/run
        stop
        test -e .{folder}/meta.properties
    """)


def test_any_user_of_group_0_can_run_the_node() -> None:
    image_script("""
        user=5000:0
        begin log /etc/kafka/docker/run
        stop
        begin log /etc/confluent/docker/run
        stop
    """)


def test_mounted_configuration_files_are_used() -> None:
    said = image_script("""
        cp opt/kafka/config/server.properties mnt/shared/config/
        echo metrics.port=9999 >> mnt/shared/config/server.properties
        env=(KAFKA_NUM_PARTITIONS=3)
        begin log /etc/kafka/docker/run
        image python3 /opt/barnabas/docker/ready.py
        stop
        grep 'settings from the environment' log
        rm mnt/shared/config/server.properties
        cp opt/kafka/config/server.properties bitnami/kafka/config/
        echo metrics.port=-1 >> bitnami/kafka/config/server.properties
        begin log /etc/kafka/docker/run
        image python3 /opt/barnabas/docker/ready.py
        stop
        ! image python3 /opt/barnabas/docker/ready.py
        grep 'settings from the environment' log
    """)
    [healthy, above, healthy_too, reason, alone] = said.splitlines()
    assert healthy == healthy_too == "ready"
    assert "9404" in reason
    assert "num.partitions=3" in above
    assert "listeners" not in above and "log.dirs" not in above  # which the file says
    assert "num.partitions" not in alone


def test_scripts_of_the_user_run_once() -> None:
    said = image_script("""
        mkdir docker-entrypoint-initdb.d
        echo 'echo from a script: $((1 + 1))' > docker-entrypoint-initdb.d/topics.sh
        for _ in 1 2; do
            begin log /etc/kafka/docker/run
            stop
            grep -c 'from a script: 2' log || true
        done
    """)
    assert said.splitlines() == ["1", "0"]


def test_the_data_of_an_older_image_is_still_used() -> None:
    """The older image had only the command `serve`, and kept everything in /var/lib/barnabas/data."""
    said = image_script(f"""
        begin log serve
        {TOPICS} --create --topic old
        stop
        volume /var/lib/kafka/data 1000:0
        env=(KAFKA_PROCESS_ROLES=broker,controller KAFKA_LISTENERS=PLAINTEXT://:9092 KAFKA_NODE_ID=1)
        begin log /etc/kafka/docker/run
        {TOPICS} --list
        stop
    """)
    assert "old" in said.splitlines()


def test_commands_run_as_they_are() -> None:
    said = image_script("""
        image sh -c 'echo "$0 $1"' a 'b c'
        image bash -c 'cd $KAFKA_HOME && ls bin/kafka-topics.sh'
        image random-uuid | wc -c
        ! image kafka-server-stop.sh
        image /opt/bitnami/kafka/bin/kafka-topics.sh --version
    """)
    assert said.splitlines()[:4] == ["a b c", "bin/kafka-topics.sh", "23", "No kafka server to stop"]


# As in Apache Kafka's own example of a compose file with TLS.
OF_TLS = {
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "SSL:SSL,CONTROLLER:PLAINTEXT,SSL-INTERNAL:SSL",
    "KAFKA_ADVERTISED_LISTENERS": "SSL://localhost:9092,SSL-INTERNAL://container:19093",
    "KAFKA_LISTENERS": "SSL://:9092,CONTROLLER://:9093,SSL-INTERNAL://:19093",
    "KAFKA_INTER_BROKER_LISTENER_NAME": "SSL-INTERNAL",
}
OF_TLS_AND_STORES = {
    **KRAFT,
    **OF_TLS,
    "KAFKA_SSL_KEYSTORE_FILENAME": "kafka01.keystore.jks",
    "KAFKA_SSL_KEYSTORE_CREDENTIALS": "kafka_keystore_creds",
    "KAFKA_SSL_KEY_CREDENTIALS": "kafka_keystore_creds",
    "KAFKA_SSL_TRUSTSTORE_FILENAME": "kafka.truststore.jks",
    "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "kafka_keystore_creds",
    "KAFKA_SSL_CLIENT_AUTH": "required",
    "KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM": "",
}
BITNAMI_OF_TLS = {
    **BITNAMI,
    **{f"KAFKA_CFG_{name.removeprefix('KAFKA_')}": value for name, value in OF_TLS.items()},
    "KAFKA_CERTIFICATE_PASSWORD": PASSWORD,
}


@pytest.mark.parametrize(
    ("environ", "command", "folder", "names"),
    [
        (OF_TLS_AND_STORES, "/etc/kafka/docker/run", "etc/kafka/secrets", ("kafka01.keystore", "kafka.truststore")),
        (OF_TLS_AND_STORES, "/etc/confluent/docker/run", "etc/kafka/secrets", ("kafka01.keystore", "kafka.truststore")),
        (
            BITNAMI_OF_TLS,
            "/opt/bitnami/scripts/kafka/entrypoint.sh /opt/bitnami/scripts/kafka/run.sh",
            "opt/bitnami/kafka/config/certs",
            ("kafka.keystore", "kafka.truststore"),
        ),
    ],
)
def test_keys_and_certificates_are_found_at_the_paths_of_other_images(
    environ: dict[str, str], command: str, folder: str, names: tuple[str, str]
) -> None:
    authority = Authority()
    stores = (key_store(authority.issue("localhost")), trust_store(authority.certificate))
    files = [
        f"base64 -d > {folder}/{name}.jks <<< {base64.b64encode(content).decode()}"
        for name, content in zip(names, stores, strict=True)
    ]
    client = "".join(
        f"{key}={text}\n"
        for key, text in {
            "security.protocol": "SSL",
            "ssl.keystore.location": f"/{folder}/{names[0]}.jks",
            "ssl.keystore.password": PASSWORD,
            "ssl.truststore.location": f"/{folder}/{names[1]}.jks",
            "ssl.truststore.password": PASSWORD,
        }.items()
    )
    said = image_script(
        "\n".join(
            [
                variables(environ),
                f"mkdir -p {folder}",
                *files,
                f"echo {PASSWORD} > {folder}/kafka_keystore_creds",
                f"printf {shlex.quote(client)} > tmp/client.properties",
                f"begin log {command}",
                f"{TOPICS} --command-config /tmp/client.properties --create --topic over-tls",
                "stop",
                "cat log",
            ]
        )
    )
    assert "Created topic over-tls" in said
    assert PASSWORD not in said


def test_a_container_writes_nothing_into_the_folders_of_this_machine() -> None:
    """A system's own Python is in /usr, and so are the commands of the image."""
    # The script runs outside the chroot, where an absolute symbolic link would lead out of the container.
    marks = [Path(folder, f"mark-{os.getpid()}").resolve() for folder in (sys.base_prefix, ROOT)]
    image_script("\n".join(f"touch {shlex.quote(f'.{mark}')} || true" for mark in marks))
    assert [mark for mark in marks if mark.exists()] == []


def test_commands_name_the_remedy_for_a_missing_temporary_folder() -> None:
    said = image_script("""
        begin log serve
        image produce orders one > /dev/null 2>&1
        chmod a-w tmp var/tmp var/lib/barnabas
        ! image consume orders -e -f csv
        ! image sql 'select * from orders'
        stop
    """)
    assert ["--tmpfs /tmp" in line for line in said.splitlines()] == [True, True], said
