"""Decides whether a node syncs its writes although no setting asks for that.

Apache Kafka does not sync by default, so a configuration that was written for it keeps that default. That is a
properties file, or the variables of Kafka's images in a container. Where Barnabas chooses the settings, it syncs.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from config.variables import read_environment

FLUSH_MESSAGES: Final = "log.flush.interval.messages"
FLUSH_KEYS: Final = frozenset({FLUSH_MESSAGES, "log.flush.interval.ms", "log.flush.scheduler.interval.ms"})
CONTAINER_VARIABLES: Final = "BARNABAS_CONTAINER_VARIABLES"
"""Set by the image's scripts: the names of the variables that the container had before the scripts added their own."""
_OWN_KEY_PREFIXES: Final = ("barnabas.", "console.", "gateway.", "metrics.")


def keeps_kafka_default(given_keys: Collection[str], environ: Mapping[str, str]) -> bool:
    """Whether a node without a properties file must not sync by default, because the user has chosen a flush setting,
    or has configured its container as one of Apache Kafka."""
    names = environ.get(CONTAINER_VARIABLES, "").split()
    of_container = read_environment({name: environ[name] for name in names if name in environ}).settings
    return not FLUSH_KEYS.isdisjoint(given_keys) or any(not key.startswith(_OWN_KEY_PREFIXES) for key in of_container)
