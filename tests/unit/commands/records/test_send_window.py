"""A producer's queue holds what its link sends in a few seconds."""

from collections import deque

import pytest

from commands.records.send_window import BYTES_MIN, SendWindow

SIZE = 10_000


@pytest.mark.parametrize("mbit", [0.5, 2, 100])
def test_an_import_fills_the_link_and_no_record_waits_long(mbit):
    window, queued, waits = SendWindow(), deque(), []
    now_s = sent_s = 0.0
    record_s = SIZE / (mbit * 125_000)
    while now_s < 100:
        while not window.is_full:
            window.add(SIZE)
            sent_s = max(sent_s, now_s) + record_s
            queued.append((now_s, sent_s + 0.3))
        begun_s, now_s = queued.popleft()
        waits.append(now_s - begun_s)
        window.remove(waits[-1])
    assert max(waits) < 10 and len(waits) * record_s > 95


def test_a_trickle_does_not_prepare_a_burst():
    window = SendWindow()
    for _ in range(1000):
        window.add(SIZE)
        window.remove(0.01)
    window.add(BYTES_MIN)
    assert window.is_full
