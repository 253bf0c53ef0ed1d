"""Makes sure that a confirmed change is the one that its preview showed.

A page can stay open for days, and its fields can be edited after the preview. The button that confirms a preview
therefore carries a *confirmation*: the preview's time, and digests of what it showed. When the button is pressed, the
preview is made again and compared. The server stores nothing, so this also works after a restart. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from hashlib import sha256
from typing import Any, Final, NamedTuple

from protocol.ids import TopicPartition

CONFIRMATION: Final = "confirmation"
PLAN: Final = "plan"
FRESH_S: Final = 120
"""How long a preview stays valid while its counts change."""
_PLANNED: Final = re.compile(r"^(\d{1,18}) (\d{1,9}) ([\w.-]+)\r?$", re.ASCII | re.MULTILINE)


class Preview(NamedTuple):
    """What a change will do. `state` and `counts` are compared by their `repr`, so sort any set or dict in them."""

    shown: Any
    """What the template shows. It is not compared."""
    inputs: Collection[str]
    """The names of the fields that the preview was made from. They must stay the same."""
    state: object
    """The facts that must stay the same, such as a topic's id or a group's committed offsets."""
    counts: object = None
    """The facts that change all the time in a busy topic, such as the number of its records.

    They may differ for `FRESH_S` seconds, because nobody could confirm a change to such a topic otherwise.
    """
    plan: str = ""
    """Text that the change gets back in the field `plan`, for example the offsets that were shown."""

    def make_confirmation(self, path: str, fields: Mapping[str, str], now_s: float) -> str:
        return f"{int(now_s)}-{self._digest_state(path, fields, self.plan)}-{digest_of(self.counts)}"

    def is_confirmed(self, path: str, fields: Mapping[str, str], now_s: float) -> bool:
        """Returns whether the submitted `fields` confirm an earlier preview that matches this one."""
        match fields.get(CONFIRMATION, "").split("-"):
            case [shown_s, state, counts] if shown_s.isdecimal() and len(shown_s) < 20:
                is_current = counts == digest_of(self.counts) or 0 <= now_s - int(shown_s) <= FRESH_S
                return is_current and state == self._digest_state(path, fields, fields.get(PLAN, ""))
        return False

    def _digest_state(self, path: str, fields: Mapping[str, str], plan: str) -> str:
        texts = [plan, *(fields.get(name, "") for name in sorted(self.inputs))]
        # Forms submit CRLF line ends.
        return digest_of((path, self.state, [text.replace("\r\n", "\n") for text in texts]))


def digest_of(value: object) -> str:
    return sha256(repr(value).encode()).hexdigest()


def format_offsets(offsets: Mapping[TopicPartition, int]) -> str:
    """Returns offsets as the text of a preview's `plan`."""
    return "\n".join(f"{offset} {each.partition} {each.topic}" for each, offset in offsets.items())


def parse_offsets(plan: str) -> dict[TopicPartition, int]:
    return {TopicPartition(topic, int(number)): int(offset) for offset, number, topic in _PLANNED.findall(plan)}
