"""A pytest plugin that spreads the tests over the workers, and keeps pytest's own CPU time low."""

import fcntl
import gc
from contextlib import ExitStack

import pytest

from tests.support.leftovers import has_module_fixture

GC_THRESHOLD = 20_000
"""Python's default of 700 new objects makes a cluster in virtual time spend a tenth of its time on collections."""


def pytest_configure(config):
    config.option.loadscopereorder = False  # xdist would begin with the groups that have the most tests.
    gc.set_threshold(GC_THRESHOLD)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Nearly all objects of the collection stay until the end."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    """Only one worker at a time imports a file. In a new clone, each would otherwise rewrite its assertions itself."""
    with ExitStack() as stack:
        if isinstance(collector, pytest.Module):
            fcntl.flock(stack.enter_context(collector.path.open("rb")), fcntl.LOCK_EX)
        return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Tests go to any idle worker, but tests that share a fixture go to the same one, so that it is created only once.
    The longest group comes first and the short tests last, so that all workers finish together."""
    items.sort(key=lambda item: (not _is_conformance_test(item), _is_unit_test(item)))
    for item in items:
        if _is_conformance_test(item):
            # Its last test reports the differences that no other test has hit.
            item.add_marker(pytest.mark.xdist_group("conformance"))
        elif has_module_fixture(item) or (_is_unit_test(item) and not _is_slow(item)):
            # Handing out one quick unit test takes longer than running it.
            item.add_marker(pytest.mark.xdist_group(item.nodeid.partition("::")[0]))


def pytest_collection_finish():
    gc.freeze()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item, nextitem):
    result = yield
    if nextitem is not None and nextitem.path != item.path:
        _freeze_objects()
    return result


def _is_conformance_test(item):
    return item.nodeid.startswith("tests/kafka/conformance/")


def _is_unit_test(item):
    return item.nodeid.startswith("tests/unit/")


def _is_slow(item):
    return bool(item.get_closest_marker("extended") or item.get_closest_marker("long"))


def _freeze_objects():
    """Modules, collected tests and their reports stay until the end, so later collections need not look at them."""
    gc.collect()
    gc.freeze()
