"""No client fares worse on Barnabas than kafka.md records for Apache Kafka."""

from collections import Counter, defaultdict
from contextlib import closing

import pytest

from tests.faults.client_events.deployment import Deployment
from tests.faults.client_events.outcomes import CONTINUES, is_too_frequent, is_worse
from tests.faults.client_events.scenarios import REPAIR, SCENARIOS
from tests.faults.client_events.table import NAMES, read_table
from tests.support.releases import choose_current_checkout

pytestmark = [pytest.mark.extended, pytest.mark.timeout(2400)]

STALL_S = 120
"""Twice the time that Apache Kafka had, and less than the five minutes after which most libraries refresh metadata."""
RUNS = 10
"""How often a scenario runs if a client has a bad outcome that it has only sometimes on Apache Kafka."""
SHORT = {("delete_topic", "off"), ("replace_topic", "on"), ("restart_in_turn", "on"), ("kill_one", "off")}
ALL_CELLS = [(role, name) for role in ("producer", "consumer") for name in NAMES]
BETTER_THAN_KAFKA = {
    "a topic is replaced by a longer one": [
        ("consumer, new", name) for name in ("Java", "librdkafka", "kafka-python", "kafka-go")
    ],
    "the deleted topic is created again": [("consumer, new", "librdkafka")],
    "power failure of all nodes": ALL_CELLS,
    "power failure, and the logs grow again": ALL_CELLS,
    "power failure, and an idle topic gets records": ALL_CELLS,
}
"""Cells that must continue: Barnabas keeps old positions off new records."""
CASES = [
    pytest.param(name, auto_creation, marks=() if (name, auto_creation) in SHORT else pytest.mark.long)
    for name in SCENARIOS
    for auto_creation in ("off", "on")
]


def allowed_outcomes(event, auto_creation):
    allowed = read_table().get((event, auto_creation))
    if event == REPAIR:
        allowed = {cell: Counter([CONTINUES]) for cell in read_table()["rolling restart", auto_creation]}
    assert allowed, f"kafka.md lacks {event!r}: record it as README.md says"
    return allowed | {cell: Counter([CONTINUES]) for cell in BETTER_THAN_KAFKA.get(event, ())}


def check_event(deployment, event, auto_creation):
    """Fails on an outcome that Kafka never has. Returns the outcomes of the cells in which Kafka's vary."""
    allowed = allowed_outcomes(event, auto_creation)
    outcomes = deployment.observe(STALL_S, lambda cell, outcome: not is_worse(outcome, allowed[cell]))
    assert outcomes.keys() == allowed.keys()
    worse = [
        f"{event}: {library} ({role}) {outcome}; expected: {' or '.join(sorted(allowed[role, library]))}"
        for (role, library), outcome in outcomes.items()
        if is_worse(outcome, allowed[role, library])
    ]
    assert not worse, "\n".join([*worse, f"The logs are in {deployment.directory}."])
    return {cell: outcome for cell, outcome in outcomes.items() if len(allowed[cell]) > 1}


@pytest.mark.parametrize(("name", "auto_creation"), CASES)
def test_no_client_fares_worse_than_on_kafka(tmp_path, name, auto_creation):
    checkout = choose_current_checkout()
    varying = defaultdict(Counter)
    for run in range(RUNS):
        deployment = Deployment(tmp_path / str(run), auto_creates=auto_creation == "on", checkout=checkout)
        with closing(SCENARIOS[name](deployment)) as events:
            for event in events:
                for cell, outcome in check_event(deployment, event, auto_creation).items():
                    varying[event, cell][outcome] += 1
        if all(runs.keys() == {CONTINUES} for runs in varying.values()):
            return
    for (event, cell), runs in varying.items():
        on_kafka = allowed_outcomes(event, auto_creation)[cell]
        assert not is_too_frequent(runs, on_kafka), f"{event}: {cell} has {runs}, and on Kafka {on_kafka}"
