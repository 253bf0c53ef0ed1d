"""A pytest plugin for the option `--sample`, with which `make test` runs a part of the tests without a mark.

The sample depends only on the names and the order of the tests, so it is the same in every run and on every worker.
`make test-all` runs all of these tests.
"""

import hashlib
import math
from collections import defaultdict

import pytest
from hypothesis import settings

EXAMPLES_MAX = 10
"""The limit for a test with Hypothesis."""
SHARE_OUTSIDE_CORE = 1 / 4
"""The share of a file's test functions that is kept outside the core."""
OUTSIDE_CORE = (
    *(f"tests/unit/{each}/" for each in ("admin", "client", "commands", "config", "fsck", "gateway", "restore")),
    *(f"tests/unit/{each}/" for each in ("schemas", "zookeeper")),
    *(f"tests/unit/broker/{each}/" for each in ("backup", "lag", "series", "telemetry", "web")),
    *(f"tests/features/{each}/" for each in ("apply", "console", "doctor", "pytest_plugin", "registry", "rest")),
    *(f"tests/features/{each}/" for each in ("setup", "sql", "values")),
    *(f"tests/features/clients/test_{each}.py" for each in ("configs", "diagnosis", "metrics")),
)
"""Commands and their client, settings, the gateway, backups and monitoring. Any other file keeps all of its functions,
as a new folder does."""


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
    files = defaultdict(lambda: defaultdict(list))
    for item in items:
        files[item.nodeid.partition("::")[0]][item.parent, item.originalname].append(item)
    chosen = set()
    for path, functions in files.items():
        # The first functions are kept, because they test the main use, and cannot depend on an omitted one.
        count = math.ceil(len(functions) * (SHARE_OUTSIDE_CORE if path.startswith(OUTSIDE_CORE) else 1))
        chosen.update(min(cases, key=_hash_name) for cases in list(functions.values())[:count])
    return chosen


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
