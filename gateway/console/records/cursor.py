"""The console's read position in a topic.

The web page holds the position as text, and sends it with the next request. So the server keeps no state.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import Enum
from typing import Final, NamedTuple

from client.errors import ClientError

STEP: Final = 100
"""The initial number of offsets to scan per partition in one step.

`reading.py` adjusts this number according to the duration of the steps.
"""
_FORM: Final = re.compile(
    r"([bfl])\.(\d{1,9})\.((?>(?:\d{1,9}-\d{1,18}-\d{1,18}(?:_(?=\d)|(?!\d)))*))(?:\.([0-9a-f]{32}))?", re.ASCII
)


class Direction(Enum):
    BACKWARDS = "b"
    """Reads backwards, so that the newest records come first."""
    FORWARDS = "f"
    LIVE = "l"
    """Reads forwards, and keeps following new records."""


class Span(NamedTuple):
    """The unread offsets of a partition, from the position `at` to `limit`.

    When reading backwards, `limit` is below `at`.
    """

    at: int
    limit: int


class Cursor(NamedTuple):
    direction: Direction
    spans: Mapping[int, Span]
    step: int = STEP
    topic_id: str = ""
    """The topic's id in hexadecimal, which is used to detect that the topic was recreated.

    Empty with brokers before Kafka 2.8.
    """

    @property
    def left(self) -> int:
        """How many offsets are still to be read."""
        return sum(abs(span.limit - span.at) for span in self.spans.values())

    def __str__(self) -> str:
        spans = "_".join(
            f"{partition}-{span.at}-{span.limit}"
            for partition, span in sorted(self.spans.items())
            if span.at != span.limit or self.direction is Direction.LIVE
        )
        return f"{self.direction.value}.{self.step}.{spans}{self.topic_id and '.' + self.topic_id}"


def parse_cursor(text: str) -> Cursor:
    """Parses a cursor from its text in a URL. Raises ClientError."""
    found = _FORM.fullmatch(text)
    if found is None:
        raise ClientError("This URL is incomplete: open the topic again")
    direction, step, spans, topic_id = found.groups("")
    parsed: dict[int, Span] = {}
    for each in filter(None, spans.split("_")):
        partition, at, limit = map(int, each.split("-"))
        parsed[partition] = Span(at, limit)
    return Cursor(Direction(direction), parsed, max(int(step), 1), topic_id)
