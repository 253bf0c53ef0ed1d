import pytest

from commands.main import build_main_parser
from config.properties import load_node_config
from config.synced_writes import CONTAINER_VARIABLES

NEVER = 2**63 - 1
LISTENER = {"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:9092"}


def flush_messages(arguments="", environ=None):
    options = build_main_parser()[0].parse_args(["serve", *arguments.split()])
    loaded = load_node_config(options.file, environ, options.override, syncs_by_default=options.syncs_by_default)
    return loaded.config.log_flush_interval_messages


@pytest.mark.parametrize(
    ("arguments", "environ", "expected"),
    [
        ("", {}, 1),
        ("--no-durable", {}, NEVER),
        ("--override log.flush.interval.messages=9", {}, 9),
        ("--no-durable --override log.flush.interval.messages=9", {}, 9),
        ("--override log.flush.interval.ms=1000", {}, NEVER),
        ("--durable --override log.flush.interval.ms=1000", {}, 1),
        ("", {"KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": "9"}, 9),
        ("", LISTENER, 1),
        ("", {**LISTENER, CONTAINER_VARIABLES: "KAFKA_HOME"}, 1),
        ("", {**LISTENER, CONTAINER_VARIABLES: "KAFKA_HOME KAFKA_ADVERTISED_LISTENERS"}, NEVER),
        ("", {"KAFKA_CONSOLE_PORT": "9480", CONTAINER_VARIABLES: "KAFKA_CONSOLE_PORT"}, 1),
        ("", {"KAFKA_PORT": "tcp://10.0.0.1:9092", CONTAINER_VARIABLES: "KAFKA_PORT"}, 1),
    ],
)
def test_a_node_without_a_file_syncs_unless_the_user_has_chosen_otherwise(arguments, environ, expected):
    assert flush_messages(arguments, environ) == expected


def test_a_file_keeps_the_default_of_apache_kafka(tmp_path):
    file = tmp_path / "server.properties"
    file.write_text(
        "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"
        "listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\ncontroller.quorum.voters=1@localhost:9093"
    )
    assert (flush_messages(str(file)), flush_messages(f"{file} --durable")) == (NEVER, 1)
