"""A DescribeConfigs key for a broker's dead letter topic settings.

Applications need these settings, but usually lack the permission to read them with Kafka's requests.
"""

from __future__ import annotations

from typing import Final

DEAD_LETTER_RULES_KEY: Final = "barnabas.dead.letter.rules"
"""The DescribeConfigs key that returns the broker's settings for dead letter topics.

There are two: the prefix of the topics' names, and whether the topics are created automatically. The key must be the
only one in the request, and needs no ACL.
"""
