"""The names of two cluster-wide settings: the minimum replication factor of new topics, and the list of topics that are
allowed to be less durable.
"""

from __future__ import annotations

from typing import Final

MIN_REPLICAS: Final = "barnabas.topic.min.replicas"
ACCEPTED_TOPICS: Final = "barnabas.topic.accepted"
