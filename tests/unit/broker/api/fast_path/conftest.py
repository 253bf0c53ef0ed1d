from collections import Counter
from typing import Any

import pytest

pytest.register_assert_rewrite("tests.unit.broker.api.fast_path.twins")

USUAL_ROUNDS = 2


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--random-rounds", type=int, default=USUAL_ROUNDS, help="how many rounds of 1,200 requests to run")
    parser.addoption("--random-from", type=int, default=0, help="the round to begin with, to continue a long run")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        option = metafunc.config.getoption
        metafunc.parametrize("seed", range(option("--random-from", 0), option("--random-rounds", USUAL_ROUNDS)))


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    if config.getoption("--random-rounds", default=USUAL_ROUNDS) == USUAL_ROUNDS:
        return
    total: Counter[str] = Counter()
    for report in terminalreporter.stats.get("passed", []):
        total.update(dict(report.user_properties).get("counts", {}))
    terminalreporter.write_line(
        f"{total['requests']:,} random requests had equal results; "
        f"{total['produce']:,} produces and {total['fetch']:,} fetches took the fast path"
    )
