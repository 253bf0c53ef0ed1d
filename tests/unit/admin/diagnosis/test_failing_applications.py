"""When dead letters are reported, and when a partition counts as stalled."""

from types import SimpleNamespace

import pytest

from admin.diagnosis.explain.stalled_partitions import StalledPartition, describe, select_stalled
from admin.diagnosis.finding import Severity
from admin.diagnosis.findings import dead_letters, findings
from admin.diagnosis.snapshot import UnreadDeadLetters
from admin.diagnosis.unread_dead_letters import collect_unread_dead_letters
from admin.watch.checks import evaluate_snapshot
from admin.watch.tracker import _is_hidden, _Problem
from config.dead_letters import is_named_for_dead_letters
from protocol.extensions.group_lag import Age, Progress, TimeLag
from protocol.extensions.refusals import Refusal, RefusalKey, RefusalKind
from protocol.extensions.series_call import ActivityReply, TopicActivity
from tests.unit.admin.diagnosis.healthy import healthy


def test_only_a_whole_word_names_a_dead_letter_topic():
    names = "orders.DLT orders-dlt dlq.jobs shop_dlq_eu dead-letter orders-dead-letters a.dead_letter deadletter"
    assert all(map(is_named_for_dead_letters, names.split()))
    assert not any(map(is_named_for_dead_letters, ["midltown", "dltx", "sdlq", "letters", "dead-ends"]))


def test_the_watcher_sends_the_note_for_each_topic():
    snapshot = healthy()
    snapshot.unread_dead_letters = [UnreadDeadLetters(topic=name, records=3) for name in ("a-dlt", "b-dlt")]
    assert {each.severity for each in findings(snapshot)} == {Severity.NOTE}
    assert len({each.key for each in evaluate_snapshot(snapshot, []).problems}) == 2


@pytest.mark.parametrize(("failing", "is_noted"), [("workers", False), ("other", True)])
def test_a_queue_whose_failures_are_reported_gets_no_second_finding(failing, is_noted):
    snapshot = healthy()
    snapshot.unread_dead_letters = [UnreadDeadLetters(topic="dlq.jobs", records=30)]
    snapshot.dead_letter_topics = {"workers": "dlq.jobs"}
    key = RefusalKey(RefusalKind.JOBS_FAILING, name="jobs", group=failing)
    snapshot.brokers[0].refusals = [Refusal(key=key, count=30, first_age_s=60, last_age_s=1, is_problem=True)]
    remedies = [each.remedy for each in dead_letters.find(snapshot)]
    assert ["group replay" in each for each in remedies] == [True] * is_noted


@pytest.mark.parametrize(
    ("first", "second", "is_owned", "stalled"),
    [
        pytest.param((300, 300), (2, 2), True, ["t-0"], id="the other moves"),
        pytest.param((300, 300), (0, 300), True, [], id="the other has nothing to read"),
        pytest.param((300, 300), (290, 290), True, [], id="all stand"),
        pytest.param((300, 300), (0, 290), False, [], id="the group has stopped"),
        pytest.param((28, 28), (1, 1), True, [], id="between two commits"),
        pytest.param((3000, 15), (1, 1), True, [], id="slow"),
        pytest.param((3, 3000), (1, 1), True, [], id="first record after a pause"),
    ],
)
def test_a_partition_is_stalled_only_if_the_group_works_elsewhere(first, second, is_owned, stalled):
    ages = {"t-0": first, "t-1": second}
    times = {name: TimeLag(Progress.UNKNOWN, Age(waited_s), Age(moved_s)) for name, (waited_s, moved_s) in ages.items()}
    assert select_stalled(times, {name: is_owned for name in ages if ages[name][0]}) == stalled


@pytest.mark.parametrize(("progress", "stalled"), [(Progress.FALLING_BEHIND, []), (Progress.STUCK, ["t-0"])])
def test_a_single_partition_is_stalled_only_once_it_is_stuck(progress, stalled):
    assert select_stalled({"t-0": TimeLag(progress, Age(85), Age(85))}, {"t-0": True}) == stalled


def test_the_watcher_keeps_the_note_while_the_time_series_are_loading():
    before, loading = healthy(), healthy()
    before.unread_dead_letters = [UnreadDeadLetters(topic="a-dlt", records=3)]
    reply = ActivityReply(now_ms=0, since_ms=0, topics={"a-dlt": TopicActivity(is_partial=True)}, is_loading=True)
    clients = SimpleNamespace(ask_each=lambda part, ask: {each.id: reply for each in loading.brokers})
    collect_unread_dead_letters(clients, loading, "unread dead letters", ["a-dlt"])
    assert any("still loading" in each.text for each in findings(loading))
    noted = evaluate_snapshot(before, [])
    assert _is_hidden(_Problem(noted.problems[0], noted.gaps), evaluate_snapshot(loading, []))


def test_no_offset_is_guessed_for_a_login_that_may_not_read():
    text = describe("g", StalledPartition(topic="t", partition=0, position=7, next_record=None))
    assert "-o 7" in text and "--to OFFSET" in text
