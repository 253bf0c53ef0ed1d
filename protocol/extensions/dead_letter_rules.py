"""A DescribeConfigs key for a broker's dead letter topic settings.

Applications need these settings, but usually lack the permission to read them with Kafka's requests.
"""

from __future__ import annotations

from typing import Final

DEAD_LETTER_RULES_KEY: Final = "barnabas.dead.letter.rules"
"""The DescribeConfigs key that returns two broker settings for dead letter topics: their name prefix, and whether they
are created automatically. It must be the only key in the request, and needs no ACL.
"""
