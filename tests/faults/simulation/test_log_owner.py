"""Clusters whose disks are always slow, so that every write is handed over to a directory's thread."""

import math
from unittest.mock import patch

import pytest

from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from storage.log import Log
from tests.faults.simulation.check_log_owner import EXCEPTIONS, READERS, list_guarded_methods, list_public_methods
from tests.faults.simulation.plan import COMBINED, FOCUSED, REPAIRS, TIERED
from tests.faults.simulation.power_world import new_world

pytestmark = pytest.mark.extended


@pytest.fixture(autouse=True)
def slow_disks(monkeypatch):
    create = ReplicaManager.__init__

    def create_with_slow_disks(manager, **arguments):
        create(manager, **arguments)
        manager.slow_directories.slow = dict.fromkeys(manager.directories.directories, math.inf)

    monkeypatch.setattr(ReplicaManager, "__init__", create_with_slow_disks)


@pytest.mark.parametrize(
    "seed",
    [
        4,
        *(
            pytest.param(seed, marks=pytest.mark.long)
            for each in (FOCUSED, TIERED, COMBINED, REPAIRS)
            for seed in each[:2]
        ),
    ],
)
def test_only_the_thread_changes_a_log_that_it_owns(seed):
    assert not new_world(seed).run().violations


def test_a_change_that_does_not_wait_for_the_thread_is_noticed():
    advance = Replica.advance_high_watermark

    def change_without_waiting(replica):
        replica.log.advance_high_watermark(replica.log.high_watermark)
        replica.log.begin_merge()
        advance(replica)

    # The real method accepts only compacted logs.
    with (
        patch.object(Log, "begin_merge", lambda log: None),
        patch.object(Replica, "advance_high_watermark", change_without_waiting),
    ):
        violations = new_world(4).run().violations
    for name in ("advance_high_watermark", "begin_merge"):
        assert any(f"the event loop calls {name} on" in each for each in violations)


def test_a_new_method_is_guarded():
    with patch.object(Log, "new_method", lambda log: None, create=True):
        assert "new_method" in list_guarded_methods()


def test_only_existing_methods_are_exempt():
    assert {*READERS, *EXCEPTIONS} <= set(list_public_methods())


def test_an_assignment_from_outside_the_log_is_noticed():
    def assign(replica):
        replica.log.first_dirty_offset = None

    with patch.object(Replica, "advance_high_watermark", assign):
        assert any("assigns first_dirty_offset" in each for each in new_world(4).run().violations)
