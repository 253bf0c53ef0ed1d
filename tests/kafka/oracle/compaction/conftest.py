from collections.abc import Iterator

import pytest

from tests.kafka.oracle.storage.oracle import KafkaLog

pytest.register_assert_rewrite("tests.kafka.oracle.compaction.comparison")

USUAL_LOGS = 6


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--random-logs", type=int, default=USUAL_LOGS, help="how many random logs both compact")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        metafunc.parametrize("seed", range(metafunc.config.getoption("--random-logs", default=USUAL_LOGS)))


@pytest.fixture(scope="package")
def kafka() -> Iterator[KafkaLog]:
    process = KafkaLog()
    yield process
    process.close_process()
