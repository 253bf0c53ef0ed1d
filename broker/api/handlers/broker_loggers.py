"""Log levels as a configuration resource (KIP-412). Changes apply immediately and last until the node stops.

A logger here is a subsystem of `broker.environment.logs`; `root` covers all subsystems without their own level.
Counterpart: RuntimeLoggerManager, LoggingController.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Final

from broker.environment import logs
from protocol.errors import ApiError, ErrorCode

ROOT: Final = "root"
SET: Final = 0
DELETE: Final = 1

# Kafka's level names. Python has no TRACE or FATAL.
_LEVELS: Final = {
    "TRACE": logging.DEBUG,
    "DEBUG": logging.DEBUG,
    "INFO": logging.INFO,
    "WARN": logging.WARNING,
    "ERROR": logging.ERROR,
    "FATAL": logging.CRITICAL,
}
_NAMES: Final = {
    logging.DEBUG: "DEBUG",
    logging.INFO: "INFO",
    logging.WARNING: "WARN",
    logging.ERROR: "ERROR",
    logging.CRITICAL: "FATAL",
}

Change = tuple[str, int, str | None]
"""A change of a log level: the logger's name, the operation (SET or DELETE), and the level."""


def levels(wanted: Sequence[str] | None) -> dict[str, str]:
    """Returns the effective log level of each logger in `wanted`, by name. If `wanted` is None, returns all loggers."""
    return {
        name: _NAMES.get(logs.level_of(_subsystem(name)), "FATAL")
        for name in (ROOT, *logs.SUBSYSTEMS)
        if wanted is None or name in wanted
    }


def change(changes: Sequence[Change], *, validate_only: bool) -> None:
    """Applies changes of log levels. If any change is invalid, raises ApiError and applies none."""
    for change in changes:
        _check(*change)
    if validate_only:
        return
    for name, operation, level in changes:
        logs.set_level(_subsystem(name), _new_level(operation, level))


def has_effect(name: str, operation: int, level: str | None) -> bool:
    """Whether a valid change differs from the logger's present setting."""
    return _new_level(operation, level) != logs.own_level_of(_subsystem(name))


def _new_level(operation: int, level: str | None) -> int | None:
    return _LEVELS[level or ""] if operation == SET else None


def _check(name: str, operation: int, level: str | None) -> None:
    if operation not in (SET, DELETE):
        raise ApiError(ErrorCode.INVALID_REQUEST, f"operation {operation} is not allowed for loggers")
    if name != ROOT and name not in logs.SUBSYSTEMS:
        raise ApiError(ErrorCode.INVALID_CONFIG, f"there is no logger {name!r}")
    if operation == DELETE and name == ROOT:
        raise ApiError(ErrorCode.INVALID_REQUEST, "the level of the root logger cannot be removed")
    if operation == SET and level not in _LEVELS:
        raise ApiError(ErrorCode.INVALID_CONFIG, f"{level!r} is not a log level; use one of {', '.join(_LEVELS)}")


def _subsystem(name: str) -> str:
    return logs.ROOT if name == ROOT else name
