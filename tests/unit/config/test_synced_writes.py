import pytest

from commands.main import build_main_parser
from config.properties import load_node_config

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
        ("--override log.flush.interval.ms=1000", {}, 1),
        ("", {"KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": "9"}, 9),
        ("--durable", {"KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": "9"}, 1),
        ("", LISTENER, 1),
    ],
)
def test_a_node_syncs_unless_the_user_has_chosen_otherwise(arguments, environ, expected):
    assert flush_messages(arguments, environ) == expected


def test_a_file_for_apache_kafka_syncs_too(tmp_path):
    file = tmp_path / "server.properties"
    file.write_text(
        "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"
        "listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\ncontroller.quorum.voters=1@localhost:9093"
    )
    assert (flush_messages(str(file)), flush_messages(f"{file} --no-durable")) == (1, NEVER)
