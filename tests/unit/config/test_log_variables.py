"""The log levels from the variables of Apache Kafka's images."""

import pytest

from broker.environment.logs import SUBSYSTEMS
from config.log_variables import SUBSYSTEM_OF_LOGGER
from config.properties import load_node_config

ROOT, LOGGERS = "KAFKA_LOG4J_ROOT_LOGLEVEL", "KAFKA_LOG4J_LOGGERS"


@pytest.mark.parametrize(
    ("environ", "levels"),
    [
        ({ROOT: "WARN"}, ["warning"]),
        ({ROOT: '"trace"'}, ["debug"]),
        ({ROOT: "", LOGGERS: ""}, ["info"]),
        ({ROOT: "ERROR", LOGGERS: "kafka.controller=INFO, other=DEBUG,kafka=WARN"}, ["warning", "controller=info"]),
        ({ROOT: "WARN", "KAFKA_BARNABAS_LOG_LEVEL": "debug"}, ["debug"]),
    ],
)
def test_log4j_levels_apply_unless_the_key_is_set(environ, levels):
    config, warnings = load_node_config(None, environ)
    assert (config.barnabas_log_level, warnings) == (levels, [])


def test_a_wrong_level_does_not_stop_the_node():
    config, (warning,) = load_node_config(None, {ROOT: "LOUD"})
    assert config.barnabas_log_level == ["info"]
    assert warning.startswith(f"{ROOT}: LOUD is ignored")


def test_every_logger_has_a_subsystem():
    assert set(SUBSYSTEM_OF_LOGGER.values()) <= {"", *SUBSYSTEMS}


def test_variables_without_the_prefix_count_only_in_the_image():
    config, warnings = load_node_config(
        None, {"LOG_LEVEL": "ERROR", "NODE_ID": "7", "NODE_ROLE": "broker", "PORT": "80"}
    )
    assert (config.original, warnings) == (load_node_config(None, {}).config.original, [])
