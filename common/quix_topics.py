"""The names of the internal topics of Quix Streams, which both the node and the tools need.

A name has the form `ROLE__GROUP--REST`. `admin/stream_topics.py` has the rule for all stream libraries.
"""

from typing import Final

CHANGELOG_PREFIX: Final = "changelog__"
REPARTITION_PREFIX: Final = "repartition__"
GROUP_END: Final = "--"


def is_changelog_of(group: str, topic: str) -> bool:
    return topic.startswith(f"{CHANGELOG_PREFIX}{group}{GROUP_END}")
