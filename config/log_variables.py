"""Reads the log levels from the Log4j environment variables of the apache/kafka and cp-kafka images."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from config.variables import SOURCE, Setting

LOG_LEVEL_KEY: Final = "barnabas.log.level"
ROOT_VARIABLE: Final = "KAFKA_LOG4J_ROOT_LOGLEVEL"
LOGGERS_VARIABLE: Final = "KAFKA_LOG4J_LOGGERS"

_LEVELS: Final = {
    "ALL": "debug",
    "TRACE": "debug",
    "DEBUG": "debug",
    "INFO": "info",
    "WARN": "warning",
    "WARNING": "warning",
    "ERROR": "error",
    "FATAL": "error",
    "OFF": "off",
}

# Kafka's loggers that have a counterpart among the subsystems, where "" is all of them. Later rows win.
SUBSYSTEM_OF_LOGGER: Final = {
    "root": "",
    "org.apache.kafka": "",
    "kafka": "",
    "kafka.authorizer.logger": "kafka.authorizer.logger",
    "kafka.cluster": "replication",
    "kafka.controller": "controller",
    "kafka.coordinator": "coordinator",
    "kafka.log": "storage",
    "kafka.network": "server",
    "kafka.raft": "raft",
    "kafka.request.logger": "kafka.request.logger",
    "kafka.server": "node",
    "org.apache.kafka.controller": "controller",
    "org.apache.kafka.coordinator": "coordinator",
    "org.apache.kafka.metadata": "metadata",
    "org.apache.kafka.raft": "raft",
    "org.apache.kafka.storage": "storage",
    "state.change.logger": "state.change.logger",
}


def read_log_levels(environ: Mapping[str, str]) -> tuple[Setting | None, list[str]]:
    """Converts the Log4j variables in `environ` to a value for `barnabas.log.level`. Returns that setting (or None),
    and a warning for each invalid level.

    As in Log4j, an invalid level does not stop the node.
    """
    entries = {
        ROOT_VARIABLE: [f"root={environ.get(ROOT_VARIABLE, '')}"],
        LOGGERS_VARIABLE: environ.get(LOGGERS_VARIABLE, "").split(","),
    }
    levels: dict[str, str] = {}
    sources: dict[str, None] = {}
    warnings = []
    for variable, texts in entries.items():
        for text in texts:
            # Compose keeps the quotes of `- KEY="VALUE"` in the value.
            logger, _, level = (part.strip(" \t\r\n\"'") for part in text.partition("="))
            if logger not in SUBSYSTEM_OF_LOGGER or not level:
                continue
            if level.upper() in _LEVELS:
                levels[logger] = _LEVELS[level.upper()]
                sources[variable] = None
            else:
                warnings.append(f"{variable}: {level} is ignored, because it is not one of {', '.join(_LEVELS)}")
    chosen = {subsystem: levels[logger] for logger, subsystem in SUBSYSTEM_OF_LOGGER.items() if logger in levels}
    value = ",".join(f"{subsystem}={level}" if subsystem else level for subsystem, level in chosen.items())
    return (Setting(value, f"{SOURCE} {' and '.join(sources)}") if value else None), warnings
