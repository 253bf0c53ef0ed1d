"""A notification that `doctor --watch` sends, as plain text and as JSON for a webhook. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import Final, NamedTuple

from admin.diagnosis.finding import Finding
from common.escaping import escape
from common.quantities import pluralize

FINDINGS_MAX: Final = 100
"""The most findings in each list of a message."""
LINE_CHARS_MAX: Final = 1000
CHAT_CHARS_MAX: Final = 3500
"""The maximum length of a chat message's body.

Slack splits a message of more than 4,000 characters, which would break the code block that encloses the body.
"""
CUT_NOTICE: Final = "\n... 'barnabas doctor' shows the rest."


class Event(StrEnum):
    STARTED = "started"
    PROBLEM = "problem"
    REMINDER = "reminder"
    IMPROVED = "improved"
    ALL_CLEAR = "all-clear"
    TEST = "test"


class Notification(NamedTuple):
    event: Event
    findings: Sequence[Finding] = ()
    unchecked: Sequence[Finding] = ()
    """The problems that were reported earlier, but that the last check could neither find nor rule out."""
    ended: Sequence[Finding] = ()
    host: str = ""
    """The name of the host on which `doctor --watch` runs."""
    cluster: str = ""
    """The bootstrap servers of the watched cluster."""
    time: str = ""
    effect: str = ""
    """A short text that says what causes the findings, and what the findings mean for applications."""
    is_undecided: bool = False
    """Whether this is the notification that `doctor --watch` sends when it starts, and a problem is still too new to
    report.

    A problem is reported only after it has lasted for a while. Until then, this notification must not claim that the
    cluster has no problem.
    """

    @property
    def title(self) -> str:
        """The notification's one-line title.

        The title never contains text that an application can choose, such as a topic name or a group id.
        """
        count = len(self.findings) + len(self.unchecked)
        problems = pluralize(count, "problem")
        result = f"finds {problems if count else 'no problem'}"
        if self.is_undecided:
            result = "will report any problem that lasts"
        summary = {
            Event.STARTED: f"the watcher has started, and {result}",
            Event.PROBLEM: problems,
            Event.REMINDER: f"still {problems}",
            Event.IMPROVED: f"{pluralize(len(self.ended), 'problem')} resolved, {count:,} left",
            Event.ALL_CLEAR: "all clear",
            Event.TEST: "this is a test, and alerts will arrive here",
        }[self.event]
        origin = f"Barnabas on {escape(self.host)}: {summary}"
        return f"{self.effect} ({origin})" if self.effect else origin

    def to_text(self) -> str:
        return f"{self.title}\n{self.to_body()}\n"

    def to_json(self) -> str:
        lists = {
            name: [{**each.to_dict(), "group": each.group} for each in getattr(self, name)[:FINDINGS_MAX]]
            for name in ("findings", "unchecked", "ended")
        }
        return json.dumps({"text": self._chat_text(), "title": self.title, **self._asdict(), **lists})

    def _chat_text(self) -> str:
        """Returns the notification's text for Slack and Mattermost, with the body in a code block to disable markup and
        mentions.

        Slack interprets <...> even in a code block, so angle brackets are escaped. Backticks are replaced, because they
        could end the block. `&` is escaped only where it begins an HTML entity, because Mattermost would show `&amp;`
        literally.
        """
        body = re.sub(r"&(?=#?\w+;)", "&amp;", self.to_body())
        body = body.replace("<", "&lt;").replace(">", "&gt;").replace("`", "'")
        if len(body) > CHAT_CHARS_MAX:
            body = body[:CHAT_CHARS_MAX] + CUT_NOTICE
        return f"{self.title}\n```\n{body}\n```"

    def to_body(self) -> str:
        lines = map(escape, self._lines())
        return "\n".join(each if len(each) <= LINE_CHARS_MAX else f"{each[:LINE_CHARS_MAX]}..." for each in lines)

    def _lines(self) -> Iterator[str]:
        yield f"Cluster {self.cluster}, checked at {self.time}"
        for label, found in (
            (None, self.findings),
            ("not checked again", self.unchecked),
            ("resolved", self.ended),
        ):
            for each in found[:FINDINGS_MAX]:
                yield ""
                yield f"{label or each.severity.value} [{each.kind}]: {each.text}"
                if label is None:
                    yield from (f"    {line}" for line in each.remedy.split("\n"))
            if len(found) > FINDINGS_MAX:
                yield f"and {len(found) - FINDINGS_MAX:,} more"
