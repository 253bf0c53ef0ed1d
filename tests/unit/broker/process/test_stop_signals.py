"""The combined effect of several stop signals."""

from __future__ import annotations

import os
import signal

import pytest

from broker.process.stop_signals import PARENT, SAME_REQUEST_S, ShutdownRequest, SignalAction, has_parent, stop_signals


def heard(moments_s: list[float], *, never_hurries: bool = False) -> list[SignalAction]:
    moments = iter(moments_s)
    wish = ShutdownRequest(lambda: next(moments), never_hurries=never_hurries)
    return [wish.add_signal() for _ in moments_s]


def test_signals_within_a_second_count_as_one() -> None:
    assert heard([5.0, 5.001, 5.9]) == [SignalAction.STOP, SignalAction.SAME, SignalAction.SAME]
    assert heard([5.0, 5.5, 5.1 + SAME_REQUEST_S]) == [SignalAction.STOP, SignalAction.SAME, SignalAction.HURRY]


def test_a_node_under_a_parent_is_hurried_by_nobody_else() -> None:
    assert heard([5.0, 60.0], never_hurries=True) == [SignalAction.STOP, SignalAction.SAME]


def test_the_parent_is_told_by_a_variable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(PARENT, str(os.getppid()))
    assert has_parent()
    monkeypatch.setenv(PARENT, "1000000000")
    assert not has_parent(), "it was inherited from somewhere"


def test_a_hang_up_counts_unless_it_was_ignored_at_the_start() -> None:
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    assert signal.SIGHUP in stop_signals()
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    assert set(stop_signals()) == {signal.SIGTERM, signal.SIGINT}
