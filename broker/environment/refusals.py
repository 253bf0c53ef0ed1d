"""Counts the requests and records that a node has refused or dropped, and decides which of these refusals keep
recurring. The counts are kept in a table of limited size. This module does no I/O.

Refusals with only short pauses between them form a burst. A refusal counts as recurring in two cases:

- One burst goes on and on, as with a client that retries. The refusal stops counting as recurring when the burst ends.
- Bursts keep coming back, as with a crash loop or a scheduled job. The refusal stops counting as recurring once the
  current pause is much longer than the earlier pauses.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

import msgspec

from protocol.extensions.refusals import NAME_CHARACTERS_MAX, Refusal, RefusalKey, RefusalKind

ROWS_PER_KIND: Final = 64
ROWS_PER_OWNER: Final = 16
"""The maximum number of rows that one (user, group) pair may have in the table of refused requests, for each kind of
refusal. The limit keeps a single client from pushing all other rows out of the table.
"""
REPETITIONS: Final = 5
ATTEMPT_S: Final = 2.0
"""The assumed duration of one attempt by a client. Refusals within this time after an attempt's first refusal count as
the same attempt.

The reason is that one attempt can consist of several requests.
"""
BURST_MIN_S: Final = 20.0
BURST_PAUSE_S: Final = 30.0
OVERDUE_PAUSES: Final = 3
WORKING_S: Final = 600.0
"""How long a denied Metadata or FindCoordinator lookup counts as harmless, once the client is known to work despite the
denial.

A client is known to work if it sends the lookup on a connection that also produces or fetches records. The client may
then repeat the lookup every five minutes on other connections, which carry no records. To cover these repetitions, the
value must be longer than five minutes.
"""
PERIOD_S: Final = 900.0
"""The maximum length of a *period*. Rows in the table of refused requests expire after a number of periods
(`kept_periods`).

The actual length is the setting `barnabas.lag.stuck.ms`, clamped between `BURST_PAUSE_S` and this constant.
"""


class _Rule(NamedTuple):
    kept_periods: int = 5
    """A row in the table of refused requests is forgotten after this many periods (`PERIOD_S`) without a new refusal.
    The default is long enough to span the pause between the runs of an hourly job."""
    count_min: int = 1
    must_repeat: bool = True


_RULES: Final = dict.fromkeys(RefusalKind, _Rule()) | {
    RefusalKind.CRASH: _Rule(kept_periods=2, count_min=3, must_repeat=False),
    RefusalKind.EXPIRED: _Rule(kept_periods=1, must_repeat=False),
    RefusalKind.JOBS_FAILING: _Rule(count_min=10),
    RefusalKind.TRANSACTION_TIMEOUT: _Rule(kept_periods=1),  # Each deployment or outage may cause one.
    RefusalKind.MEMBER: _Rule(kept_periods=1),  # Each deployment, or each run of an hourly job, may cause one.
}


class _Row:
    def __init__(self, rule: _Rule, now_s: float) -> None:
        self._rule = rule
        self.count = self.size_bytes = 0
        self.address = self.detail = ""
        self.grace_s = self.kept_s = 0.0
        self.first_s = self.last_s = now_s
        self._burst_s = self._attempt_s = now_s
        self.working_s = -math.inf
        self._attempts = 1
        self._pauses_s: deque[float] = deque(maxlen=REPETITIONS - 1)

    def add(self, count: int, now_s: float) -> None:
        if now_s - self.last_s > BURST_PAUSE_S:
            self._pauses_s.append(now_s - self.last_s)
            self._burst_s = now_s
            self._attempts = 0
        if now_s - self._attempt_s >= ATTEMPT_S:
            self._attempt_s = now_s
            self._attempts += 1
        self.count += count
        self.last_s = now_s

    def is_outdated(self, now_s: float, period_s: float) -> bool:
        return now_s - self.last_s > max(self._rule.kept_periods * period_s, self.kept_s)

    def is_problem(self, now_s: float) -> bool:
        if self.last_s - self.first_s < self.grace_s:
            return False
        return self.count >= self._rule.count_min and (not self._rule.must_repeat or self._repeats(now_s))

    def _repeats(self, now_s: float) -> bool:
        silence_s = now_s - self.last_s
        if len(self._pauses_s) == self._pauses_s.maxlen:
            usual_pause_s = sorted(self._pauses_s)[1]
            return silence_s <= OVERDUE_PAUSES * usual_pause_s
        has_lasted = self._attempts >= REPETITIONS and self.last_s - self._burst_s >= BURST_MIN_S
        return has_lasted and silence_s <= BURST_PAUSE_S


class RefusalTable:
    def __init__(self, monotonic: Callable[[], float], stuck_s: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self._stuck_s = stuck_s
        self._rows: dict[RefusalKind, dict[RefusalKey, _Row]] = {kind: {} for kind in RefusalKind}

    @property
    def period_s(self) -> float:
        return min(max(self._stuck_s(), BURST_PAUSE_S), PERIOD_S)

    def add(
        self,
        key: RefusalKey,
        count: int = 1,
        *,
        address: str = "",
        size_bytes: int = 0,
        detail: str = "",
        grace_s: float = 0.0,
        kept_s: float = 0.0,
    ) -> None:
        """Counts a refused request or dropped record. The refusal is not reported as a problem until it has kept
        recurring for at least `grace_s`. Its row does not expire before `kept_s` have passed."""
        key = _shorten(key)
        now_s = self._monotonic()
        row = self._rows[key.kind].get(key)
        if row is None and not self._make_room(key, now_s):
            return
        if row is None or row.is_outdated(now_s, self.period_s):
            row = self._rows[key.kind][key] = _Row(_RULES[key.kind], now_s)
        row.add(count, now_s)
        row.address, row.detail, row.grace_s, row.kept_s = address, _cut(detail), grace_s, kept_s
        row.size_bytes = max(row.size_bytes, size_bytes)

    def _make_room(self, key: RefusalKey, now_s: float) -> bool:
        """Makes room in the table for a new row with `key`. Returns False if no room can be made.

        If the table is full, a low-priority (`is_optional`) row is evicted first. A normal row is evicted only if it
        has no recent refusals and the new row is a normal row too.

        This rule matters when a client keeps retrying its requests for more topics than the table has rows. If every
        refusal evicted a row, no row would stay long enough to show that its refusal recurs.
        """
        rows = self._rows[key.kind]
        rivals = [each for each in rows if each.principal == key.principal and each.group == key.group]
        if len(rivals) < ROWS_PER_OWNER:
            if len(rows) < ROWS_PER_KIND:
                return True
            rivals = list(rows)
        oldest = min(rivals, key=lambda each: (not each.is_optional, rows[each].last_s))
        is_idle = now_s - rows[oldest].last_s > BURST_PAUSE_S
        if oldest.is_optional or (is_idle and not key.is_optional):
            del rows[oldest]
            return True
        return False

    def is_problem(self, key: RefusalKey) -> bool:
        row = self._rows[key.kind].get(_shorten(key))
        return row is not None and row.is_problem(self._monotonic())

    def mark_client_working(self, key: RefusalKey) -> None:
        if (row := self._rows[key.kind].get(_shorten(key))) is not None:
            row.working_s = self._monotonic()

    def list_keys(self, kind: RefusalKind) -> list[RefusalKey]:
        return list(self._rows[kind])

    def forget(self, key: RefusalKey) -> None:
        if rows := self._rows[key.kind]:
            rows.pop(_shorten(key), None)

    def clear(self) -> None:
        for rows in self._rows.values():
            rows.clear()

    def __iter__(self) -> Iterator[Refusal]:
        now_s = self._monotonic()
        for rows in self._rows.values():
            for key, row in list(rows.items()):
                if row.is_outdated(now_s, self.period_s):
                    del rows[key]
                    continue
                is_client_working = row.last_s - row.working_s <= WORKING_S
                yield Refusal(
                    key,
                    row.count,
                    first_age_s=int(now_s - row.first_s),
                    last_age_s=int(now_s - row.last_s),
                    is_problem=row.is_problem(now_s) and not key.is_optional and not is_client_working,
                    address=row.address,
                    size_bytes=row.size_bytes,
                    is_client_working=is_client_working,
                    detail=row.detail,
                )


def _shorten(key: RefusalKey) -> RefusalKey:
    return msgspec.structs.replace(key, principal=_cut(key.principal), name=_cut(key.name), group=_cut(key.group))


def _cut(name: str) -> str:
    """Truncates a name. Also replaces any invalid UTF-8 bytes, because JSON cannot hold them."""
    return name[:NAME_CHARACTERS_MAX].encode(errors="replace").decode()
