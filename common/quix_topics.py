"""The names of the internal topics of Quix Streams, which both the node and the tools need.

A name has the form `ROLE__GROUP--REST`. `admin/stream_topics.py` has the rule for all stream libraries.

A job with state subscribes to its changelogs, but pauses them except while it restores that state. The protocol does
not show a pause, so the job seems to leave these records unread. The lag checks and the test fixtures therefore skip a
group's *own changelog*: a compacted topic that is named as its changelog, and in which it has no commit.
"""

from typing import Final

CHANGELOG_PREFIX: Final = "changelog__"
REPARTITION_PREFIX: Final = "repartition__"
GROUP_END: Final = "--"


def is_changelog_of(group: str, topic: str) -> bool:
    return topic.startswith(f"{CHANGELOG_PREFIX}{group}{GROUP_END}")
