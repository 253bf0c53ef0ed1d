"""A confirmation is valid only for the preview that it was made from, and a submission acts once."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from gateway.console.changes.previews import FRESH_S, Preview
from gateway.console.changes.submissions import SUBMISSIONS_MAX, Outcome, Submissions
from tests.support.waiting import DEADLINE_S

SHOWN = Preview("text", ["value"], "topic id", counts=5, plan="0 5\n1 7")
SENT = {"value": "6m", "plan": "0 5\r\n1 7", "confirmation": SHOWN.make_confirmation("/a", {"value": "6m"}, 1000)}


def test_a_confirmation_needs_the_same_page_inputs_plan_and_state():
    assert SHOWN.is_confirmed("/a", {**SENT, "another field": "x"}, 1000)
    assert not SHOWN.is_confirmed("/b", SENT, 1000)
    assert not SHOWN.is_confirmed("/a", {**SENT, "value": "6s"}, 1000)
    assert not SHOWN.is_confirmed("/a", {**SENT, "plan": "0 9"}, 1000)
    assert not SHOWN._replace(state="another id").is_confirmed("/a", SENT, 1000)


def test_counts_may_change_only_while_the_preview_is_fresh():
    busy = SHOWN._replace(shown="other text", counts=6, plan="0 6\n1 7")
    assert busy.is_confirmed("/a", SENT, 1000 + FRESH_S)
    assert not busy.is_confirmed("/a", SENT, 1001 + FRESH_S)
    assert not busy.is_confirmed("/a", SENT, 999)
    assert SHOWN.is_confirmed("/a", SENT, 1000 + 100 * FRESH_S)


@pytest.mark.parametrize("text", ["", "1", "x-y-z", "²-y-z", "9" * 5000 + "-y-z"], ids=range(5))
def test_a_malformed_confirmation_confirms_nothing(text):
    assert not SHOWN.is_confirmed("/a", {**SENT, "confirmation": text}, 1000)


def test_a_second_submission_gets_the_outcome_of_the_running_one():
    submissions, started, may_end = Submissions(), threading.Event(), threading.Event()

    def change():
        started.set()
        assert may_end.wait(DEADLINE_S)
        return Outcome("/first")

    with ThreadPoolExecutor(2) as pool:
        first = pool.submit(submissions.run_once, "key", change)
        assert started.wait(DEADLINE_S)
        second = pool.submit(submissions.run_once, "key", lambda: Outcome("/second"))
        assert submissions.run_once("other", lambda: Outcome("/other")).address == "/other"
        may_end.set()
        assert first.result() == second.result() == Outcome("/first")


def test_a_submission_that_crashed_is_not_repeated():
    submissions = Submissions()
    with pytest.raises(ZeroDivisionError):
        submissions.run_once("key", lambda: 1 / 0)
    assert "Check whether" in submissions.run_once("key", lambda: Outcome("/again")).problem


def test_only_the_latest_submissions_are_remembered():
    submissions = Submissions()
    for number in range(SUBMISSIONS_MAX + 1):
        submissions.run_once(str(number), lambda: Outcome("/first"))
    assert submissions.run_once("1", lambda: Outcome("/again")).address == "/first"
    assert submissions.run_once("0", lambda: Outcome("/again")).address == "/again"
