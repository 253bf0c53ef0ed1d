"""The names of two cluster-wide settings.

- The minimum replication factor for new topics.
- The list of topics that are allowed to be less durable.
"""

from __future__ import annotations

from typing import Final

MIN_REPLICAS: Final = "barnabas.topic.min.replicas"
ACCEPTED_TOPICS: Final = "barnabas.topic.accepted"
