"""A node changes its tiered store only while all of its guards agree."""

from itertools import product
from types import SimpleNamespace

import pytest

from broker.node.tiering_guards import TieringGuards

SEGMENT = SimpleNamespace(id=b"1" * 16, event_timestamp_ms=5)


@pytest.mark.parametrize(
    ("is_allowed", "are_shared", "verdict"), list(product([False, True], [False, True], [None, 0, 1]))
)
def test_each_condition_alone_prevents_a_deletion(is_allowed, are_shared, verdict):
    backup = SimpleNamespace(may_change_tiered_storage=lambda: bool(verdict), may_delete=lambda *_: bool(verdict))
    guards = TieringGuards(None if verdict is None else backup, SimpleNamespace(are_shared=are_shared))
    if is_allowed:
        guards.allow_changes()
    assert guards.may_write() == (is_allowed and verdict != 0)
    assert guards.may_delete(SEGMENT) == (is_allowed and verdict != 0 and not are_shared)
