"""No request waits where Apache Kafka answers. The package's docstring explains the method."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from random import Random

import pytest

from tests.kafka.oracle.waits.comparison import Comparison
from tests.kafka.oracle.waits.requests import Request, choose_reads, choose_writes, fetch_values
from tests.kafka.oracle.waits.scenario import SEGMENT_BYTES, Scenario, State
from tests.support.releases import choose_current_checkout
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended

FETCHES_PER_ROUND = 100


@pytest.fixture
def scenarios(tmp_path):
    kafka, ours = both = Scenario(tmp_path / "kafka", is_kafka=True), Scenario(tmp_path / "ours", is_kafka=False)
    for node in ours.cluster.nodes.values():
        node.checkout = choose_current_checkout()
    with closing(kafka), closing(ours), ThreadPoolExecutor(2) as threads:
        list(threads.map(Scenario.start, both))
        yield both


def compare_roll_during_wait(scenarios):
    def choose(scenario):
        scenario.create("rolled", 1)
        scenario.write("rolled", 0, 100)
        partitions = [{"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1 << 20}]
        values = fetch_values(scenario, "rolled", partitions, min_bytes=1 << 20)
        forms = [(4, -1), (12, -1), (12, 0), (17, -1), (17, 0)]
        return [Request("Fetch", version, {**values, "session_epoch": epoch}) for version, epoch in forms]

    with closing(Comparison(scenarios, choose)) as comparison:
        comparison.receive()
        assert comparison.count_held() == len(comparison.pairs)
        for scenario in scenarios:
            scenario.write("rolled", 0, SEGMENT_BYTES - 100)
        return comparison.list_differences()


def compare_round(scenarios, seed, deadline_s):
    with closing(Comparison(scenarios, lambda each: choose_reads(Random(seed), each, FETCHES_PER_ROUND))) as reads:
        found = reads.list_differences(deadline_s)
        assert reads.count_held(), "or the round would prove little"
    with closing(Comparison(scenarios, lambda each: choose_writes(Random(seed), each))) as writes:
        return found + writes.list_differences(deadline_s, only_error_codes=True)


@pytest.mark.parametrize("rounds", [2, pytest.param(30, marks=pytest.mark.long)])
def test_the_same_requests_wait(scenarios, rounds):
    found = compare_roll_during_wait(scenarios)
    for state in State:
        for scenario in scenarios:
            scenario.enter(state)
        for number in range(rounds):
            # After a first difference, the others only complete the report.
            found += compare_round(scenarios, f"{state.name} {number}", 0 if found else DEADLINE_S)
    assert not found, "\n".join(found)
