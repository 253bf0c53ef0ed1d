"""Corrects the times of backup points that were written while a clock was wrong, so that the times are in order.

Each point gets its time from the clock of the broker that writes it. Suppose that point 7 says 15:00, and point 8 says
10:00. One of the two times is wrong. All headers from point 8 on list this backward jump as a `ClockStep`. Which time
counts as wrong depends on what the clock does next:

- The clock runs on normally from 10:00. Then point 7 counts as wrong: the clock was ahead.
- The clock jumps forward past 15:00. Then point 8 counts as wrong: the clock was behind.
- The clock jumps forward past 15:00, but later jumps back by five hours again. Then point 7 counts as wrong: the clock
  was ahead during two separate periods. This happens if brokers take turns writing points, and one broker's clock is
  ahead.

A point with a wrong time gets the time of the next correct point, so it never seems older than it really is. A restore
to a given time therefore never includes later records, and no point expires early.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from storage.backup.points import ClockStep, PointHeader

SKEW_MS: Final = 2000
"""The tolerated clock skew between brokers.

A new backup point may seem older than the previous one by up to this much. That does not count as a clock jump. The new
point simply gets the previous point's time.
"""
STEPS_MAX: Final = 100
SAME_STEP_MS: Final = 3_600_000
"""Two backward jumps of the clock count as the same clock error only if their sizes differ by at most this much.

A jump's size is measured between the times of two consecutive backup points. Some real time also passes between these
points, so two measurements of the same clock error are never exactly equal.
"""


def time_of(header: PointHeader, latest: PointHeader) -> int:
    """Returns a backup point's time, corrected for the clock jumps that `latest` lists.

    Corrected times never decrease from one point to the next.
    """
    time_ms = header.time_ms
    for step in _valid_steps(latest.clock_steps):
        if not step.end:
            if header.number < step.number:
                time_ms = min(time_ms, step.after_ms)
        elif step.number <= header.number < step.end:
            time_ms = step.end_ms
    return time_ms


def dates_order_points(latest: PointHeader, tolerance_ms: int) -> bool:
    """Whether comparing times is enough to tell which backup points reflect a given change, such as a deletion.

    Normally, a change made at 10:00 is in every point taken after 10:00, and in no earlier point. Two events break this
    rule:

    - The clock jumps back by more than `tolerance_ms`. For example, a point is taken at 11:00, the clock jumps back,
      and a change is made at 10:00. The point has the later time, but lacks the change.
    - The backup's history diverges, as after a restore of an earlier point. The points from the other history lack the
      change, whatever their time.

    The result is False if either event has happened since the oldest retained point.
    """
    steps = (each for each in latest.clock_steps if each.before_ms - each.after_ms > tolerance_ms)
    return latest.last_divergence <= latest.oldest and all(
        max(each.number, each.end) <= latest.oldest for each in steps
    )


def _valid_steps(steps: Sequence[ClockStep]) -> list[ClockStep]:
    """Returns a copy of `steps`, without the clock corrections that later proved to be wrong.

    Each step is a backward jump of the clock, say from 15:00 to 10:00. A later jump forward past 15:00 looks like a
    correction, and is recorded in the step's `end` and `end_ms`. But if the clock then jumps back by about five hours
    again, the forward jump was an error too. In the copy, such a step has `end` and `end_ms` set to 0.
    """
    valid: list[ClockStep] = []
    later = None
    for step in reversed(steps):
        if step.end and (later is None or not _undoes_correction(later, step)):
            valid.append(step)
        else:
            later = replace(step, end=0, end_ms=0)
            valid.append(later)
    return valid[::-1]


def _undoes_correction(later: ClockStep, step: ClockStep) -> bool:
    size_ms, later_size_ms = step.before_ms - step.after_ms, later.before_ms - later.after_ms
    return later.after_ms < step.end_ms and size_ms - later_size_ms <= min(size_ms // 2, SAME_STEP_MS)


def with_next_time(previous: PointHeader, time_ms: int, *, may_have_jumped: bool = True) -> PointHeader:
    """Returns a copy of the header `previous`, updated for a new backup point that is taken at `time_ms`.

    The copy has the new point's time, and an updated list of the clock's jumps.

    Pass `may_have_jumped=False` if `time_ms` and the previous point's time come from one steadily running clock. A long
    pause between the two points is then not mistaken for a forward jump.
    """
    number, before_ms = previous.number + 1, previous.time_ms
    steps = [each for each in previous.clock_steps if max(each.number, each.end) > previous.oldest]
    if time_ms < before_ms - SKEW_MS and len(steps) < STEPS_MAX:
        steps.append(ClockStep(number, before_ms, time_ms))
        return replace(previous, time_ms=time_ms, clock_steps=tuple(steps))
    for index, step in enumerate(steps if may_have_jumped else ()):
        is_past_it = not step.end and before_ms < step.before_ms <= time_ms
        if is_past_it and 2 * (time_ms - before_ms) >= step.before_ms - step.after_ms:
            steps[index:] = [replace(each, end=number, end_ms=time_ms) for each in steps[index:]]
            break
    return replace(previous, time_ms=max(before_ms, time_ms), clock_steps=tuple(steps))
