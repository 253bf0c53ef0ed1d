from collections import Counter
from typing import Any

import pytest

pytest.register_assert_rewrite("tests.unit.broker.api.fast_path.twins")

USUAL_ROUNDS = 2


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--drawn-rounds", type=int, default=USUAL_ROUNDS, help="how many rounds of 1,200 requests are drawn"
    )
    parser.addoption("--drawn-from", type=int, default=0, help="the round to begin with, to continue a long run")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seed" in metafunc.fixturenames:
        option = metafunc.config.getoption
        metafunc.parametrize("seed", range(option("--drawn-from", 0), option("--drawn-rounds", USUAL_ROUNDS)))


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    if config.getoption("--drawn-rounds", default=USUAL_ROUNDS) == USUAL_ROUNDS:
        return
    total: Counter[str] = Counter()
    for report in terminalreporter.stats.get("passed", []):
        total.update(dict(report.user_properties).get("drawn", {}))
    terminalreporter.write_line(
        f"{total['requests']:,} drawn requests ended alike; "
        f"{total['produce']:,} produces and {total['fetch']:,} fetches took the short way"
    )
