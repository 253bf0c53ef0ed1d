"""All libraries get past a first batch that is too large, and reach the end of a log whose tombstones have expired."""

from contextlib import closing, suppress

import pytest

from tests.faults.client_events.comparison.cells import Cell
from tests.faults.client_events.comparison.workload import PARTITIONS, Workload
from tests.faults.client_events.libraries import LIBRARIES
from tests.support.compacted_logs import QUICK_CLEANER, records_of, segments_of
from tests.support.librdkafka import create_topic, producer, read_topics
from tests.support.node import BarnabasNode
from tests.support.releases import PREVIOUS_RELEASE, build_checkout
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = [pytest.mark.long, pytest.mark.parametrize("library", [each.name for each in LIBRARIES])]


def start_node(directory, checkout=None):
    node = BarnabasNode(directory, {**QUICK_CLEANER, "log.initial.task.delay.ms": "0"})
    node.checkout = checkout or node.checkout
    try:
        yield node.start()
    finally:
        node.kill()


@pytest.fixture(scope="module")
def current(tmp_path_factory):
    yield from start_node(tmp_path_factory.mktemp("current"))


@pytest.fixture(scope="module")
def previous(tmp_path_factory):
    yield from start_node(tmp_path_factory.mktemp("previous"), build_checkout(PREVIOUS_RELEASE))


def write_oversized_first(node, library):
    """Three records fill a batch that is too large, and a fourth follows at once. Returns the stored keys."""
    cell = Cell(library, producer="split")
    create_topic(node.bootstrap, cell.name, PARTITIONS, {"max.message.bytes": "100000"})
    with closing(Workload(cell, [], node.bootstrap, node.directory / f"{cell.name}.log")) as workload:
        for count, padding in [(4, 60_000), (1, 100), (1, 100)]:
            workload.send(count, padding)
            wait_until(lambda: not workload.pending, f"{library} has reported all records")
    stored = [each.key.decode() for each in read_topics(node.bootstrap, {cell.name: PARTITIONS})[cell.name]]
    assert workload.acknowledged <= set(stored)
    return stored


def test_an_oversized_first_batch_costs_no_more_records_than_before(previous, current, library):
    before, stored = write_oversized_first(previous, library), write_oversized_first(current, library)
    assert "sent-5" in before, "or it would prove nothing"
    assert set(before) <= set(stored) and stored == sorted(set(stored))
    assert library != "Java" or len(stored) == 6


def test_a_consumer_reads_the_last_offset_after_the_tombstones_have_expired(current, library):
    cell = Cell(library, topic="compacted")
    settings = {"cleanup.policy": "compact", "max.compaction.lag.ms": "500", "delete.retention.ms": "500"}
    create_topic(current.bootstrap, cell.name, PARTITIONS, settings)
    writer = producer(current.bootstrap)
    for key, value in [("kept", "kept"), ("deleted", None), ("last", None)]:
        writer.produce(cell.name, value, key, partition=0)
        assert not writer.flush(DEADLINE_S)

    def list_keys():
        with suppress(FileNotFoundError):  # The cleaner is replacing a segment.
            return [bytes(each.key) for each in records_of(segments_of(current.data, cell.name))]

    wait_until(lambda: list_keys() == [b"kept", b"last"], "only the last tombstone is left")
    with closing(Workload(cell, [], current.bootstrap, current.directory / f"{cell.name}.log")) as workload:
        workload.start_consumer()
        wait_until(lambda: workload.read == ["kept", "last"], f"{library} has read to the end")
