"""Defines `Finding`: a problem that `barnabas doctor` has found, with its severity and remedy."""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from admin.diagnosis.kinds import Impact, Kind
from admin.diagnosis.remedy import Advice, format_remedy
from common.listing import some_of

NAMED_MAX: Final = 3
GROUP_PREFIX: Final = "group:"
TOPIC_PREFIX: Final = "topic:"
USER_PREFIX: Final = "user:"

FindingKey = tuple[str, str, str | None]


class Severity(Enum):
    CRITICAL = "critical"
    """Something does not work, or records may be lost."""
    WARNING = "warning"
    """The cluster works now, but something will stop soon or at the next failure."""
    NOTE = "note"
    """Advice, or a check that could not run. No problem is known."""


class Finding(NamedTuple):
    kind: Kind
    severity: Severity
    text: str
    """What is wrong. The text begins with an ordinary word rather than a name, so that it can be capitalized for
    display.
    """
    advice: Advice
    """How to fix the problem."""
    subject: str = ""
    """The node or other thing that the finding is about. Unlike `text`, it does not change while the problem lasts."""
    group: str | None = None
    """The id of the group that the finding is about, if any."""
    topic: str | None = None
    """The name of the topic that the finding is about.

    It is set only for a topic that is less durable than the cluster's default, and for one with unread dead letters.
    """
    tracked_as: Kind | None = None
    """The kind under which `doctor --watch` tracks this finding, if it differs from `kind`.

    One problem can produce findings of different kinds over time. For example, a consumer is first stuck and then dies.
    If each kind were tracked separately, the first finding would vanish, and be reported as resolved.
    """
    user: str | None = None
    """The user whose requests are refused."""
    nodes: tuple[int, ...] = ()
    """The nodes whose failure would explain this finding.

    `problems.py` uses them to combine findings with the same cause.
    """
    last_resort: Advice = ""
    """What to do if the failed nodes in `nodes` never come back."""
    caused_by: Kind | None = None
    """The kind of another finding that explains this one. `problems.py` shows the two as one problem."""

    @property
    def key(self) -> FindingKey:
        """A key that stays the same while the problem lasts.

        `doctor --watch` uses the key to recognize the problem in later checks.
        """
        return self.tracked_as or self.kind, self.subject, self.group

    @property
    def remedy(self) -> str:
        """`advice` as text, for output."""
        return format_remedy(self.advice)

    @property
    def is_application_problem(self) -> bool:
        return self.kind.impact is Impact.APPLICATION

    def to_dict(self) -> dict[str, str]:
        return {"kind": str(self.kind), "severity": self.severity.value, "text": self.text, "remedy": self.remedy}


def is_ignored(finding: Finding, patterns: Iterable[str]) -> bool:
    """Whether a finding matches any of the `--ignore` patterns.

    A pattern is either the name of a kind of finding, or one of group:NAME, topic:NAME and user:NAME. It may contain
    shell wildcards.
    """
    for pattern in patterns:
        if pattern.startswith(GROUP_PREFIX):
            name, wanted = finding.group, pattern.removeprefix(GROUP_PREFIX)
        elif pattern.startswith(TOPIC_PREFIX):
            name, wanted = finding.topic, pattern.removeprefix(TOPIC_PREFIX)
        elif pattern.startswith(USER_PREFIX):
            name, wanted = finding.user, pattern.removeprefix(USER_PREFIX)
        else:
            name, wanted = finding.kind, pattern
        if name is not None and (name == wanted or fnmatchcase(name, wanted)):
            return True
    return False


def some(names: Iterable[object]) -> str:
    """Formats names for the text of a finding: the first few names, and how many more there are."""
    return some_of(names, NAMED_MAX)
