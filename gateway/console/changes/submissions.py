"""Remembers the forms that were submitted, so that a double click or a reload makes a change only once.

Each rendered form has a random id. A submission with the same id and the same fields as an earlier one gets the earlier
one's outcome, and waits for it if necessary. A failure is remembered too, because it may have changed something.
"""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Callable
from concurrent.futures import Future
from typing import Final, NamedTuple

FORM_ID: Final = "form-id"
SUBMISSIONS_MAX: Final = 1000
"""How many submissions are remembered. The oldest is forgotten first."""


class Outcome(NamedTuple):
    address: str = ""
    """The page to show next, if the change was made. Otherwise the form is shown again."""
    problem: str = ""
    may_have_changed: bool = False
    """Whether the change may have been made, or a part of it, despite the problem."""


_INTERRUPTED: Final = Outcome(
    problem="The console failed during this change. Check whether the change was made.", may_have_changed=True
)


class Submissions:
    """The latest submissions of all forms. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._outcomes: OrderedDict[str, Future[Outcome]] = OrderedDict()

    def run_once(self, key: str, change: Callable[[], Outcome]) -> Outcome:
        """Calls `change` unless it was already called for `key`, and returns the outcome of that one call."""
        mine: Future[Outcome] = Future()
        with self._lock:
            first = self._outcomes.setdefault(key, mine)
            if len(self._outcomes) > SUBMISSIONS_MAX:
                self._outcomes.popitem(last=False)
        if first is mine:
            outcome = _INTERRUPTED
            try:
                outcome = change()
            finally:
                mine.set_result(outcome)
        return first.result()
