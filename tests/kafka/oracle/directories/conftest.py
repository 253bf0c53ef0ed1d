"""`--all-versions`: every version of Apache Kafka, stopped and killed, with checkpoints and without."""

import pytest

from tests.kafka.oracle.directories.cases import ALL, ALL_HANDOVERS, USUAL, USUAL_HANDOVERS
from tests.support.marks import mark_long

pytest.register_assert_rewrite("tests.kafka.oracle.directories.open_transactions")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--all-versions", action="store_true", help="directories of every version of Apache Kafka")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    wants_all = metafunc.config.getoption("--all-versions", default=False)
    for name, every, usual in (("case", ALL, USUAL), ("handover", ALL_HANDOVERS, USUAL_HANDOVERS)):
        if name in metafunc.fixturenames:
            values = every if wants_all else usual
            slow = [each for each in values if "apache-kafka-killed" in str(each)]
            metafunc.parametrize(name, mark_long(values, *slow), ids=str)
