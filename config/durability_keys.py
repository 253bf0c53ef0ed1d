"""The names of the cluster-wide settings for the minimum replicas of new topics, and for the topics that may be less
durable.
"""

from __future__ import annotations

from typing import Final

MIN_REPLICAS: Final = "barnabas.topic.min.replicas"
ACCEPTED_TOPICS: Final = "barnabas.topic.accepted"
