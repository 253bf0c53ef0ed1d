"""Reads overlap, keep their order, and stay within their limit."""

import threading

import pytest

from common.read_ahead import read_ahead
from tests.support.waiting import DEADLINE_S


def test_reads_overlap_and_keep_their_order():
    together = threading.Barrier(4)
    assert list(read_ahead(lambda key: (together.wait(DEADLINE_S), key)[1], range(12), 4)) == list(range(12))


def test_an_error_ends_the_reads():
    read = []
    with pytest.raises(ZeroDivisionError):
        list(read_ahead(lambda key: read.append(key) or 1 / key, range(100), 4))
    assert sorted(read) == [0, 1, 2, 3]
