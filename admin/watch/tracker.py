"""Decides when `doctor --watch` sends a notification. A pure state machine.

These rules keep the number of notifications low:

- A problem is reported once checks have found it for `hold_s` in total. So a node's restart causes no notification.
- A problem is resolved once it has been absent for `hold_s` without interruption. So a crash loop causes one
  notification, not one for each crash.
- One fault often causes several problems, which begin at different times. So when the first of them is reported, the
  notification includes all other current problems.
- Those problems also end at different times. So the notification about a resolved problem waits for a while if other
  problems are about to be resolved too.

A check may miss a problem only because it cannot see part of the cluster, such as an unreachable broker. The problem
then does not count as absent (`_is_hidden`).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, FindingKey, Severity
from admin.watch.checks import Check
from admin.watch.notification import Event, Notification

REMINDER_S: Final = 86_400.0
HOLD_FACTORS: Final = {kinds.GROUP_REBALANCES: 5}
"""For some kinds of findings, a multiplier for the time that a problem must last before it is reported.

Group rebalances get more time, because a rolling deployment of many consumers takes longer than a node restart.
"""
CHECKS_PER_REBALANCE_READ: Final = 10


@dataclass(slots=True)
class _Problem:
    finding: Finding
    gaps: frozenset[str] | None
    """The brokers and the parts of the cluster snapshot that could not be checked when this problem was last seen.

    None means that the whole cluster could not be checked. The value is copied from `Check.gaps`.
    """
    lasted_s: float = 0.0
    absent_since_s: float | None = None
    is_unchecked: bool = False
    reported: Severity | None = None
    """The highest severity with which the problem has been reported; None if it has not been."""

    @property
    def is_found(self) -> bool:
        return self.absent_since_s is None and not self.is_unchecked

    @property
    def is_news(self) -> bool:
        return self.is_found and self.reported not in (self.finding.severity, Severity.CRITICAL)

    @property
    def order(self) -> tuple[bool, bool, int, bool]:
        """The key by which problems are sorted within a notification.

        Node faults come first, because they can cause all other problems. New problems come before the already reported
        ones, because chat services truncate long notifications.
        """
        finding = self.finding
        is_of_node = finding.kind.is_of_node
        is_old = not self.is_news and not is_of_node
        return not is_of_node, is_old, finding.kind.rank, finding.severity is not Severity.CRITICAL


class ProblemTracker:
    def __init__(self, hold_s: float) -> None:
        self._hold_s = hold_s
        self._problems: dict[FindingKey, _Problem] = {}
        self._checks = 0
        self._checked_s = 0.0
        self._sent_s: float | None = None

    @property
    def is_healthy(self) -> bool:
        """Whether the last check found all tracked problems to be gone.

        A problem that could not be checked does not count as gone.
        """
        return all(each.absent_since_s is not None for each in self._problems.values())

    @property
    def has_only_warnings(self) -> bool:
        """Whether none of the current problems is critical.

        A problem that was absent in the last check is not counted.
        """
        current = (each for each in self._problems.values() if each.absent_since_s is None)
        return all(each.finding.severity is not Severity.CRITICAL for each in current)

    @property
    def needs_rebalances(self) -> bool:
        """Whether the next check must read the groups' past rebalances from `__consumer_offsets`.

        That read is expensive, so normally it happens only once every CHECKS_PER_REBALANCE_READ checks. But once a
        group has been found to keep rebalancing, the read happens at every check until that problem is resolved.
        """
        is_suspected = any(each.finding.kind == kinds.GROUP_REBALANCES for each in self._problems.values())
        return is_suspected or self._checks % CHECKS_PER_REBALANCE_READ == 0

    def update(self, check: Check, now_s: float) -> Notification | None:
        """Processes the result of a check. Returns the notification to send now, or None if none is due."""
        self._record(check, now_s)
        ended = self._remove_ended(now_s)
        event = self._choose_event(ended, now_s)
        if event is None:
            return None
        self._sent_s = now_s
        problems = sorted(self._problems.values(), key=lambda each: each.order)
        # At a boot, the watcher is ready before its node. So the first message obeys the hold too.
        if event is Event.PROBLEM or (event is Event.STARTED and not self._hold_s):
            for each in problems:
                # A deployment is no symptom of the problem that causes this message.
                if each.is_news and (each.finding.kind not in HOLD_FACTORS or self._has_lasted(each)):
                    each.reported = each.finding.severity
        current = [each.finding for each in problems if each.reported and each.is_found]
        return Notification(
            event,
            effect=check.situation.summarize(current) if current else "",
            is_undecided=event is Event.STARTED and len(current) < len(problems),
            findings=[each.finding for each in problems if each.reported and not each.is_unchecked],
            unchecked=[each.finding for each in problems if each.is_unchecked],
            ended=[each.finding for each in ended],
        )

    def _record(self, check: Check, now_s: float) -> None:
        found = {each.key: each for each in reversed(check.problems)}  # The most severe one of a key comes first.
        for key, problem in self._problems.items():
            problem.is_unchecked = key not in found and problem.reported is not None and _is_hidden(problem, check)
            if key in found:
                problem.finding = found[key]
                problem.gaps = check.gaps
                problem.lasted_s += now_s - self._checked_s
            if key in found or problem.is_unchecked:
                problem.absent_since_s = None
            elif problem.absent_since_s is None:
                problem.absent_since_s = now_s
        for each in check.problems:
            self._problems.setdefault(each.key, _Problem(each, check.gaps))
        self._checks += 1
        self._checked_s = now_s

    def _remove_ended(self, now_s: float) -> list[_Problem]:
        """Stops tracking the problems that have been absent long enough to count as resolved.

        Returns the removed problems that had caused an alert. The caller can then announce them as resolved.
        """
        problems = self._problems
        absences = {
            key: now_s - each.absent_since_s for key, each in problems.items() if each.absent_since_s is not None
        }
        reported = [absent_s for key, absent_s in absences.items() if problems[key].reported]
        is_settled = min(reported, default=0) >= self._hold_s and not any(each.is_news for each in problems.values())
        may_end = is_settled or max(reported, default=0) >= 3 * self._hold_s
        removed = [
            problems.pop(key)
            for key, absent_s in absences.items()
            if absent_s >= self._hold_s and (may_end or not problems[key].reported)
        ]
        return [each for each in removed if each.reported]

    def _choose_event(self, ended: list[_Problem], now_s: float) -> Event | None:
        if self._sent_s is None:
            return Event.STARTED
        if any(each.is_news and self._has_lasted(each) for each in self._problems.values()):
            return Event.PROBLEM
        if not any(each.reported for each in self._problems.values()):
            return Event.ALL_CLEAR if ended else None
        if any(map(self._has_lasted, ended)):
            return Event.IMPROVED
        return Event.REMINDER if now_s - self._sent_s >= REMINDER_S else None

    def _has_lasted(self, problem: _Problem) -> bool:
        return problem.lasted_s >= self._hold_s * HOLD_FACTORS.get(problem.finding.kind, 1)


def _is_hidden(problem: _Problem, check: Check) -> bool:
    """Whether a known problem may be absent from `check` only because the check could not see the whole cluster.

    For example, an earlier check found a full disk on broker 2. Now broker 2 is unreachable, so `check` does not find
    the full disk, although it may still be full.

    An unreachable broker hides nothing if `check.problems` is empty. Being unreachable is itself a problem, so an empty
    list means that the user has excluded that broker with `--ignore`. An excluded broker should not keep other problems
    from being resolved.
    """
    if check.gaps is None:
        return problem.gaps is not None
    has_new_gap = problem.gaps is not None and not check.gaps <= problem.gaps
    return (has_new_gap and bool(check.problems)) or problem.finding.key in check.undecided
