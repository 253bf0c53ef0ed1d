"""A DescribeConfigs key for a broker's dead letter topic settings.

Applications need these settings, but usually lack the permission to read them with Kafka's requests.
"""

from __future__ import annotations

from typing import Final

DEAD_LETTER_RULES_KEY: Final = "barnabas.dead.letter.rules"
"""The DescribeConfigs key that returns two of the broker's settings: the name prefix of dead letter topics, and whether
these topics are created automatically.

A request for this key must name no other key, and needs no ACL.
"""
