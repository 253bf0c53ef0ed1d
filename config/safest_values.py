"""Lists the broker settings that govern retention and durability, and picks the safest of several values for each.
This module does no I/O.

These settings should not differ between nodes. For example, a partition's leader applies its own node's retention to
all replicas. Leadership moves between nodes, so the node with the shortest retention eventually decides which records
are deleted.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from config.definition import ConfigError, Type, as_int, format_value
from config.dynamic import TOPIC_SYNONYMS, Synonym
from config.keys import BROKER_KEYS
from config.retention import parse_limit

Choice = Callable[[Sequence[str]], str]


def _choose_largest(values: Sequence[str]) -> str:
    """Returns the largest value, where a negative value means "no limit" and so counts as the largest."""
    return max(values, key=parse_limit)


def _choose_smallest(values: Sequence[str]) -> str:
    return min(values, key=int)


def _choose_common_policies(values: Sequence[str]) -> str:
    """Returns the safest of several cleanup.policy values, which is their intersection.

    For example, the values `compact,delete` and `delete` give `delete`.

    The values `compact` and `delete` give the empty policy, which removes no records. Choosing either value would be
    unsafe, because each removes records that the other keeps.
    """
    return ",".join(sorted(set.intersection(*(set(each.split(",")) for each in values))))


def _prefer(wanted: str) -> Choice:
    return lambda values: wanted if wanted in values else values[0]


RETENTION_KEYS: Final[Mapping[str, Choice]] = {
    "log.retention.ms": _choose_largest,
    "log.retention.bytes": _choose_largest,
    "log.cleanup.policy": _choose_common_policies,
    "log.cleaner.enable": _prefer("false"),
    "log.cleaner.delete.retention.ms": _choose_largest,
    "log.cleaner.min.compaction.lag.ms": _choose_largest,
    "log.cleaner.max.compaction.lag.ms": _choose_largest,
    "log.local.retention.ms": lambda values: _choose_largest(sorted(values, key=int)),  # -2 fits any retention.
    "log.local.retention.bytes": lambda values: _choose_largest(sorted(values, key=int)),
    "offsets.retention.minutes": _choose_largest,
    "transactional.id.expiration.ms": _choose_largest,
    "producer.id.expiration.ms": _choose_largest,
    "delete.topic.enable": _prefer("false"),
    "barnabas.retention.paused": _prefer("true"),
    "barnabas.backup.window.ms": _choose_largest,
}
DURABILITY_KEYS: Final[Mapping[str, Choice]] = {
    "log.flush.interval.messages": _choose_smallest,
    "log.flush.interval.ms": _choose_smallest,
    "unclean.leader.election.enable": _prefer("false"),
    "barnabas.transaction.sync.enable": _prefer("true"),
    "barnabas.election.wait.ms": _choose_largest,
}
_CHOICES: Final = {**RETENTION_KEYS, **DURABILITY_KEYS}
_SYNONYMS: Final = {each[0].name: each for each in TOPIC_SYNONYMS.values()}


def list_synonyms(name: str) -> tuple[Synonym, ...]:
    """Returns a key and its synonyms in order of precedence. A synonym applies only if no earlier key is set."""
    return _SYNONYMS.get(name, (Synonym(name),))


COMPARED_KEYS: Final = tuple(each.name for name in _CHOICES for each in list_synonyms(name))
"""All keys that `find_differences` reads."""


class Difference(NamedTuple):
    key: str
    values: dict[int, str]
    """The key's effective value on each node."""
    safest: str


def read_value(name: str, settings: Mapping[str, str | None]) -> str:
    """Returns a key's effective value in a canonical form, taking synonyms and the default into account.

    Raises ConfigError.
    """
    for synonym in list_synonyms(name):
        key = BROKER_KEYS[synonym.name]
        text = settings.get(key.name)
        # Some callers give an empty text for a key that is not set. Only a list can really be empty.
        value = key.default if text is None or (not text and key.type is not Type.LIST) else key.parse(text)
        if value is None:
            continue
        if isinstance(value, list):
            return ",".join(sorted(value))
        if name in ("log.retention.ms", "log.retention.bytes"):
            return str(max(as_int(value) * synonym.factor, -1))
        return str(format_value(value))
    raise ConfigError(f"{name} has no value")


def find_differences(nodes: Mapping[int, Mapping[str, str | None]]) -> list[Difference]:
    """Returns the retention and durability settings on which the nodes differ.

    If a node does not set a key, the key's default is used for that node. Raises ConfigError.
    """
    differences = []
    for name, choose in _CHOICES.items():
        values = {node: read_value(name, settings) for node, settings in nodes.items()}
        if len(set(values.values())) > 1:
            differences.append(Difference(name, values, choose(list(values.values()))))
    return differences
