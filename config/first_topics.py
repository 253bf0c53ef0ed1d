"""The topics that a node creates at startup: KAFKA_CREATE_TOPICS, as in wurstmeister/kafka.

An example is `orders:3:1,settings:1:1:compact`. Each topic has a name, a partition count, a replica count and a
cleanup.policy. Omitted parts get the broker's defaults. Topics are separated by commas, or by any of the characters in
KAFKA_CREATE_TOPICS_SEPARATOR if that variable is set.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from config.definition import ConfigError

VARIABLE = "KAFKA_CREATE_TOPICS"
SEPARATOR_VARIABLE = "KAFKA_CREATE_TOPICS_SEPARATOR"
BROKER_DEFAULT = -1

# Bash's quoting of a newline, which YAML may already have unescaped.
_ESCAPED = {r"$'\n'": "\n", "$'\n'": "\n"}
_MAX = 32767


class FirstTopic(NamedTuple):
    name: str
    partitions: int
    replicas: int
    cleanup_policy: str | None


def first_topics(environ: Mapping[str, str]) -> list[FirstTopic]:
    """Returns the topics that the environment names. Raises ConfigError."""
    separators = _unquote(environ.get(SEPARATOR_VARIABLE, "")) or ","
    separators = _ESCAPED.get(separators, separators)
    entries = re.split(f"[{re.escape(separators)}]", _unquote(environ.get(VARIABLE, "")))
    return [_parse(_unquote(entry.strip())) for entry in entries if entry.strip()]


def _unquote(text: str) -> str:
    """Strips the quotes around a variable's value.

    With `- KEY="VALUE"`, Docker Compose makes the quotes part of the value. The wurstmeister/kafka image tolerates such
    quotes, so existing Compose files may have them.
    """
    quoted = re.fullmatch(r"""\s*(?:"([^"]*)"|'([^']*)')\s*""", text)
    return text if quoted is None else quoted[1] or quoted[2] or ""


def _parse(entry: str) -> FirstTopic:
    name, *rest = (part.strip() for part in entry.split(":"))
    partitions, replicas, policy = [*rest, "", "", ""][:3]
    if not name or len(rest) > 3:
        raise ConfigError(f"{VARIABLE}: {entry} must be NAME:PARTITIONS:REPLICAS or NAME:PARTITIONS:REPLICAS:POLICY")
    return FirstTopic(name, _count(entry, partitions), _count(entry, replicas), policy or None)


def _count(entry: str, text: str) -> int:
    if not text:
        return BROKER_DEFAULT
    if not re.fullmatch("[0-9]{1,5}", text, re.ASCII) or not 0 < int(text) <= _MAX:
        raise ConfigError(f"{VARIABLE}: {entry}: {text} must be a number of partitions or replicas, from 1 to {_MAX}")
    return int(text)
