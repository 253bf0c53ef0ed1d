"""The single conditions under which a log that may differ loses records. test_chosen_side.py has whole clusters."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from broker.repair.comparison.differences import _Report
from broker.repair.comparison.service import ComparisonService
from broker.repair.history import Difference, History
from broker.repair.log_repair import LogRepair
from broker.repair.peers import NoSourceError
from broker.replication.publisher import ReplicaPublisher
from broker.tiering.context import TieringContext
from broker.tiering.copy_comparison import find_readable_end
from protocol.ids import TopicPartition
from storage.remote.partition_state import Lineage

NAME, TOPIC_ID = TopicPartition("orders", 0), b"t" * 16


def test_the_lowest_offset_of_any_evidence_counts():
    replica, history, repairs = Mock(), History(), Mock(differences={})
    manager = Mock(**{"find_by_id.return_value": replica})
    service = ComparisonService(manager, repairs, SimpleNamespace(content=history), None)
    steps = [
        (history.differences, str(NAME), Difference(*NAME, b"deleted", 1, {}, 0), None),
        (history.differences, str(NAME), Difference(*NAME, TOPIC_ID, 9, {}, 0), 9),
        (history.differences, str(NAME), Difference(*NAME, TOPIC_ID, 9, {}, 0, None, {2: 8}), 8),
        (service.differences._suspects, replica, 7, 7),
        (service.differences._reports, replica, _Report(6, 0.0), 6),
        (repairs.differences, replica, 5, 5),
    ]
    assert service.find_difference(NAME, TOPIC_ID) is None
    for evidence, key, value, offset in steps:
        evidence[key] = value
        assert service.find_difference(NAME, TOPIC_ID) == offset


@pytest.mark.parametrize(
    ("epoch", "rejected_epoch", "exists", "differs", "is_kept"),
    [
        (5, None, True, True, True),
        (5, 5, True, True, False),
        (6, 5, True, True, True),
        (None, 5, True, True, True),
        (5, None, False, True, False),
        (5, None, True, False, False),
    ],
)
def test_a_removed_side_is_deleted_only_in_the_epoch_of_that_request(epoch, rejected_epoch, exists, differs, is_kept):
    publisher = Mock()
    publisher._manager.find_by_id.return_value = epoch and Mock(
        discardable_epoch=rejected_epoch, **{"state.leader_epoch": epoch}
    )
    publisher._manager.has_difference.return_value = differs
    publisher._image.topics.partition.return_value = exists or None
    assert ReplicaPublisher._is_side_of_difference(publisher, NAME, TOPIC_ID) == is_kept


@pytest.mark.parametrize(
    ("own_epochs", "own_end", "remote_epochs", "end_offset"),
    [
        ([(3, 0)], 30, [(3, 10)], 20),
        ([(3, 0), (5, 15)], 30, [(3, 10)], 15),
        ([(3, 0)], 30, [(2, 10)], 10),
        ([(3, 0)], 30, [(3, 10), (4, 12)], 20),
        ([(3, 0)], 18, [(4, 10)], 18),
        ([], 30, [(4, 10)], 20),
    ],
)
def test_tiered_records_are_compared_if_any_reader_may_get_them(own_epochs, own_end, remote_epochs, end_offset):
    segment = Mock(start_offset=10, end_offset=19, leader_epochs=remote_epochs, last_epoch=remote_epochs[-1][0])
    assert find_readable_end(segment, Lineage(own_epochs, own_end)) == end_offset


@pytest.mark.parametrize(("offset", "end_offset"), [(None, 10), (0, 0), (11, 10)])
def test_a_difference_never_raises_the_end_of_what_tiering_may_delete(offset, end_offset):
    context = Mock(**{"replicas.find_difference.return_value": offset})
    assert TieringContext.limit_to_difference(context, Mock(), 10) == end_offset


def test_a_merge_removes_no_records_from_a_difference_on():
    repair = Mock(**{"_manager.find_difference.side_effect": [None, 10, 9]})
    LogRepair._check_no_difference_before(repair, 10)
    LogRepair._check_no_difference_before(repair, 10)
    with pytest.raises(NoSourceError, match="differ at offset 9"):
        LogRepair._check_no_difference_before(repair, 10)
