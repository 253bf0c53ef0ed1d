"""Clusters whose disks are always slow, so that every write is handed over to a directory's thread."""

import math
from unittest.mock import patch

import pytest

from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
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

    def advance_without_waiting(replica):
        replica.log.advance_high_watermark(replica.log.high_watermark)
        advance(replica)

    with patch.object(Replica, "advance_high_watermark", advance_without_waiting):
        assert any("while a thread owns it" in each for each in new_world(4).run().violations)


def test_an_assignment_from_outside_the_log_is_noticed():
    def assign(replica):
        replica.log.first_dirty_offset = None

    with patch.object(Replica, "advance_high_watermark", assign):
        assert any("assigns first_dirty_offset" in each for each in new_world(4).run().violations)
