"""A pytest plugin for the option `--sample`, with which `make test` runs fewer cases of the tests without a mark.

The sample has every test function. It depends only on the names of the cases, so it is the same in every run and on
every worker. `make test-all` runs all cases.
"""

import hashlib
from collections import defaultdict

import pytest
from hypothesis import settings

from tests.faults.mutation.guards import GUARDS

EXAMPLES_MAX = 10
"""The limit for a test with Hypothesis."""
GUARD_TESTS = tuple(f"tests/unit/{path}" for paths, _ in GUARDS for path in paths)
"""The files and folders that test the guards against data loss."""


def pytest_addoption(parser):
    parser.addoption("--sample", action="store_true", help="run a fixed sample of the selected tests, as `make test`")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """It runs after `-m`, because the chosen case must not be one that `-m` deselects."""
    if not config.getoption("--sample"):
        return
    chosen = choose_sample(items)
    config.hook.pytest_deselected(items=[item for item in items if item not in chosen])
    items[:] = [item for item in items if item in chosen]
    for item in items:
        _limit_examples(item)


def choose_sample(items):
    functions = defaultdict(list)
    for item in items:
        functions[item.parent, item.originalname].append(item)
    chosen = set()
    for cases in functions.values():
        chosen.update(cases if _needs_all_cases(cases[0]) else [min(cases, key=_hash_name)])
    return chosen


def _needs_all_cases(item):
    """Each case of a guard's test checks another condition of the guard, unless the cases are random seeds."""
    return item.nodeid.startswith(GUARD_TESTS) and "seed" not in item.fixturenames


def _hash_name(item):
    """The first case would often be the trivial one, and the same for all functions that share their parameters."""
    return hashlib.sha256(item.name.encode()).digest()


def _limit_examples(item):
    """A profile of Hypothesis would not affect the tests that have settings of their own."""
    if isinstance(getattr(item.cls, "settings", None), settings):  # A state machine.
        owner, name = item.cls, "settings"
    else:
        owner, name = getattr(item.function, "__func__", item.function), "_hypothesis_internal_use_settings"
    if own := getattr(owner, name, None):
        examples = min(own.max_examples, EXAMPLES_MAX)
        setattr(owner, name, settings(own, max_examples=examples, derandomize=True, database=None))
