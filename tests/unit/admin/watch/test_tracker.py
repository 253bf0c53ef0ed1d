"""When the watcher sends. A history has one word for each check, and one letter for each problem."""

import pytest

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, is_ignored
from admin.watch.checks import Check
from admin.watch.tracker import REMINDER_S, ProblemTracker


def problem(letter):
    kind = kinds.GROUP_REBALANCES if letter == "r" else kinds.CLOCKS_DIFFER
    return Finding(kind, Severity.CRITICAL if letter.isupper() else Severity.WARNING, "", "", letter.lower())


def check_of(word):
    """With x the cluster cannot be reached, and with n one node. With ? a node lacks the history to judge a."""
    gaps = None if "x" in word else frozenset(["broker 1"] * ("n" in word))
    undecided = frozenset([problem("a").key] * ("?" in word))
    return Check([problem(each) for each in word if each.isalpha()], gaps, undecided)


def messages(history, step_s=1):
    tracker = ProblemTracker(2 * step_s)
    sent = [tracker.update(check_of(word), index * step_s) for index, word in enumerate(history.split())]
    assert (sent[0].event, sent[0].findings) == ("started", [])
    return " ".join(f"{each.event}@{index}" for index, each in enumerate(sent) if each and index)


@pytest.mark.parametrize(
    ("history", "expected"),
    [
        pytest.param("- a a - - - a a - - -", "", id="brief"),
        pytest.param("- a a b b c c - - -", "", id="rolling restart"),
        pytest.param("- r r r r r r r r - - -", "", id="rolling deployment"),
        pytest.param("- a a a a a - - - -", "problem@3 all-clear@8", id="lasting"),
        pytest.param("a a a - - -", "problem@2 all-clear@5", id="there at the start"),
        pytest.param("X X - - - -", "", id="a reboot"),
        pytest.param("- a ab abc abc abc bc c - - -", "problem@3 all-clear@10", id="one fault with three findings"),
        pytest.param("- a - a - a - a - a - - -", "problem@5 all-clear@12", id="crash loop"),
        pytest.param("a a a ab ab ab a a a a", "problem@2 problem@5 improved@8", id="a second problem"),
        pytest.param("a a a A a A A", "problem@2 problem@3", id="worse"),
        pytest.param("a a a - b b b", "problem@2 problem@6", id="no all-clear during a new problem"),
        pytest.param("a a a" + " x" * 9, "problem@2 problem@5", id="hidden by an outage"),
        pytest.param("a a a" + " n" * 9 + " - - -", "problem@2 problem@5 all-clear@14", id="hidden by a dead node"),
        pytest.param("a a a ? ? ? ? ? a a", "problem@2", id="hidden by a restart"),
    ],
)
def test_messages(history, expected):
    assert messages(history) == expected


def test_a_deployment_is_not_reported_along_with_another_problem():
    tracker = ProblemTracker(2)
    sent = [tracker.update(check_of("ar"), now_s) for now_s in range(11)]
    assert sent[2].findings == [problem("a")]
    assert problem("r") in sent[10].findings


def test_reminders_are_daily_and_only_of_problems():
    assert messages("a " * 12 + "- " * 12, REMINDER_S / 4) == "problem@2 reminder@6 reminder@10 all-clear@14"


@pytest.mark.parametrize("word", ["x", "n", "?"])
def test_a_hidden_problem_has_not_ended(word):
    tracker = ProblemTracker(0)
    tracker.update(check_of("a"), 0)
    sent = tracker.update(check_of(word), REMINDER_S)
    assert (sent.unchecked, sent.ended, tracker.is_healthy) == ([problem("a")], [], False)


def test_ignoring():
    finding = Finding(kinds.GROUP_STUCK, Severity.NOTE, "", "", group="etl[1]")
    assert all(is_ignored(finding, [each]) for each in ("group-stuck", "group-*", "group:etl[1]", "group:etl*"))
    assert not is_ignored(finding, ["group", "etl*", "group:etl", "group:group-stuck"])
    assert not is_ignored(problem("a"), ["group:*"])


def test_rebalances_are_read_rarely_until_a_group_has_many():
    tracker = ProblemTracker(2)
    reads = []
    for index in range(22):
        reads += [index] * tracker.needs_rebalances
        tracker.update(check_of("r" if index == 10 else "-"), index)
    assert reads == [0, 10, 11, 12, 13, 20]
