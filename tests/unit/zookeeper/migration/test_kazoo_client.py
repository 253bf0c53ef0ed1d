"""Many concurrent requests, and the handling of lost ones."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from kazoo.exceptions import ConnectionLoss, NoNodeError

from zookeeper.migration.kazoo_client import AT_ONCE, BYTES_AT_ONCE, CHANGES_AT_ONCE, Change, ask, portions

PATHS = [f"/{number}" for number in range(2 * AT_ONCE + 1)]


class Questions:
    """Answers each path with itself, except for missing paths and lost responses."""

    def __init__(self, missing: set[str], lost: set[str]) -> None:
        self._missing = missing
        self._lost = lost
        self.waiting = self.waiting_max = 0

    def begin(self, path: str) -> Any:
        self.waiting += 1
        self.waiting_max = max(self.waiting, self.waiting_max)
        return _Answer(self, path)

    def end(self, path: str) -> str:
        self.waiting -= 1
        if path in self._lost:
            raise ConnectionLoss
        if path in self._missing:
            raise NoNodeError
        return path


class _Answer:
    def __init__(self, questions: Questions, path: str) -> None:
        self._questions = questions
        self._path = path

    def get(self, timeout: float) -> str:
        return self._questions.end(self._path)


def test_all_nodes_that_exist_are_answered_with_so_many_questions_at_once() -> None:
    missing = {"/0", "/7", PATHS[-1]}
    questions = Questions(missing, set())
    assert [*ask(PATHS, questions.begin)] == [(path, path) for path in PATHS if path not in missing]
    assert questions.waiting_max == AT_ONCE


def test_lost_requests_are_retried_or_reported() -> None:
    missing, lost = {"/3", "/4"}, {"/2", "/3"}
    questions = Questions(missing, lost)

    def retry(again: Callable[[str], Any], path: str) -> Any:
        lost.remove(path)
        return again(path)

    with pytest.raises(ConnectionLoss):
        dict(ask(PATHS, questions.begin))
    assert dict(ask(PATHS, questions.begin, retry)).keys() == {*PATHS} - missing
    assert not lost


def test_transactions_are_as_large_as_zookeeper_takes_them() -> None:
    small = [Change(f"/{number}", b"") for number in range(CHANGES_AT_ONCE + 1)]
    large = [Change(path, bytes(BYTES_AT_ONCE // 2)) for path in ("/a", "/b", "/c")]
    huge = Change("/d", bytes(2 * BYTES_AT_ONCE))
    parts = [*portions([*small, huge, *large])]
    assert [change for part in parts for change in part] == [*small, huge, *large]
    assert [len(part) for part in parts] == [CHANGES_AT_ONCE, 1, 1, 1, 1, 1]
    assert [*portions([])] == []
