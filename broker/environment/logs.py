"""Logging setup: one line per event, a level per subsystem, and protection against log injection.

    2026-07-14 09:12:44.218 INFO  raft         became leader of epoch 3
    ^ local time            ^ level ^ subsystem

Modules log through `logging.getLogger(__name__)`; the subsystem is derived from the package (`SUBSYSTEMS`). Control
characters in a message are escaped, so names that clients choose cannot end a line. A traceback follows its line,
indented. `--log-format json` writes one JSON object per line instead. Counterpart: `log4j2.yaml`.
"""

from __future__ import annotations

import logging
import sys
import traceback
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from typing import Final, TextIO

from broker.environment.output import NonBlockingOutput
from common.escaping import escape
from config.definition import ConfigError

REQUEST_LOGGER: Final = "kafka.request.logger"
STATE_CHANGE_LOGGER: Final = "state.change.logger"

# Subsystem -> its packages; the most specific package wins. Three loggers have Kafka's names, so that Kafka's
# instructions for setting levels apply.
SUBSYSTEMS: Final = {
    "audit": ("audit",),
    "config": ("config",),
    "controller": ("broker.controller",),
    "coordinator": ("broker.coordinator",),
    "kafka.authorizer.logger": ("kafka.authorizer.logger",),
    REQUEST_LOGGER: (REQUEST_LOGGER,),
    "metadata": ("broker.metadata",),
    "node": ("broker", "barnabas", "client", "credentials", "fsck", "gateway", "restore", "zookeeper"),
    "protocol": ("protocol",),
    "raft": ("raft",),
    "replication": ("broker.replication",),
    "requests": ("broker.api",),
    "server": ("broker.network.server",),
    STATE_CHANGE_LOGGER: (STATE_CHANGE_LOGGER,),
    "storage": ("storage",),
}
LEVELS: Final = {
    "debug": logging.DEBUG,
    "info": logging.INFO,
    "warning": logging.WARNING,
    "error": logging.ERROR,
    "off": logging.CRITICAL + 1,
}
LEVEL_VARIABLE: Final = "BARNABAS_LOG_LEVEL"
ROOT: Final = ""

# The levels of subsystems that do not follow ROOT. Global, like the loggers.
_own_levels: dict[str, int] = {}

_SYNONYMS = {"warn": "warning", "trace": "debug", "fatal": "error"}
_PACKAGES = sorted(((package, name) for name, packages in SUBSYSTEMS.items() for package in packages), reverse=True)


def parse_levels(texts: Iterable[str]) -> dict[str, int]:
    """Parses log level settings such as `info,raft=debug` into a level per subsystem. The key ROOT holds the default.

    If a subsystem is named twice, the later level wins. Raises ConfigError.
    """
    levels: dict[str, int] = {}
    for part in (part.strip() for text in texts for part in text.split(",")):
        if not part:
            continue
        subsystem, equals, name = part.rpartition("=")
        subsystem, name = subsystem.strip().lower(), name.strip().lower()
        if equals and subsystem not in SUBSYSTEMS:
            raise ConfigError(f"log level {part}: the subsystem must be one of {', '.join(SUBSYSTEMS)}")
        name = _SYNONYMS.get(name, name)
        if name not in LEVELS:
            raise ConfigError(f"log level {part}: the level must be one of {', '.join(LEVELS)}")
        levels[subsystem] = LEVELS[name]
    return levels


def configure(
    levels: dict[str, int], *, as_json: bool = False, stream: TextIO | NonBlockingOutput | None = None
) -> None:
    """Configures logging, replacing any earlier configuration."""
    handler = logging.StreamHandler(stream or sys.stderr)
    handler.setFormatter(JsonFormatter() if as_json else LineFormatter())
    if isinstance(handler.stream, NonBlockingOutput):
        handler.stream.format_gap = gap_line(handler)
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(levels.get(ROOT, logging.INFO))
    _own_levels.clear()
    _own_levels.update({subsystem: level for subsystem, level in levels.items() if subsystem != ROOT})
    _apply_levels()


def gap_line(writer: logging.Handler | logging.Formatter) -> Callable[[int], str]:
    """Returns a function that builds a warning about a given number of dropped log lines. The warning uses the format
    of `writer`.
    """

    def line(count: int) -> str:
        message = "%d line(s) of this log are missing here: they could not be written in time"
        record = logging.LogRecord(__name__, logging.WARNING, __file__, 0, message, (count,), None)
        return f"{writer.format(record)}\n"

    return line


def set_level(subsystem: str, level: int | None) -> None:
    """Changes the log level of a subsystem. If `level` is None, the subsystem uses the default level again, which is
    the level of ROOT."""
    if subsystem == ROOT:
        assert level is not None
        logging.getLogger().setLevel(level)
    elif level is None:
        _own_levels.pop(subsystem, None)
    else:
        _own_levels[subsystem] = level
    _apply_levels()


def own_level_of(subsystem: str) -> int | None:
    """Returns the level that `set_level` has given to a subsystem, or None if it uses the default level."""
    return logging.getLogger().level if subsystem == ROOT else _own_levels.get(subsystem)


def level_of(subsystem: str) -> int:
    inherited = logging.getLogger().level
    if subsystem == REQUEST_LOGGER:
        inherited = max(inherited, logging.INFO)  # As in Kafka, a line per request must be asked for by name.
    return _own_levels.get(subsystem, inherited)


def _apply_levels() -> None:
    # Set each level explicitly: `broker.network.server` must not inherit the node's level from `broker`.
    for subsystem, packages in SUBSYSTEMS.items():
        for package in packages:
            logging.getLogger(package).setLevel(level_of(subsystem))


def subsystem_of(logger_name: str) -> str:
    for package, subsystem in _PACKAGES:
        if logger_name == package or logger_name.startswith(package + "."):
            return subsystem
    return logger_name


class LineFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        stamp = f"{_local_time(record):%Y-%m-%d %H:%M:%S}.{int(record.msecs):03d}"
        line = f"{stamp} {_level_name(record):<7} {subsystem_of(record.name):<12} {escape(record.getMessage())}"
        lines = _exception_lines(record)
        return "\n    ".join([line, *lines])


class JsonFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        import json

        event = {
            "time": _local_time(record).isoformat(timespec="milliseconds"),
            "level": _level_name(record),
            "subsystem": subsystem_of(record.name),
            "logger": record.name,
            "message": record.getMessage(),
        }
        lines = _exception_lines(record)
        if lines:
            event["exception"] = "\n".join(lines)
        return json.dumps(event)


def _local_time(record: logging.LogRecord) -> datetime:
    return datetime.fromtimestamp(record.created, tz=UTC).astimezone()


def _level_name(record: logging.LogRecord) -> str:
    return "ERROR" if record.levelno >= logging.ERROR else record.levelname


def _exception_lines(record: logging.LogRecord) -> list[str]:
    if not record.exc_info or record.exc_info[1] is None:
        return []
    text = "".join(traceback.format_exception(record.exc_info[1]))
    return [escape(line) for line in text.rstrip("\n").split("\n")]
