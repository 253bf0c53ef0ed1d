"""A pytest plugin that fails a test if it leaves a process or a Kafka client running.

A process is recognized by a variable that it inherits, so daemons are found too. A client is recognized by its threads.
Both must end with the test that has started them. If that test uses a fixture of its class or module, whose nodes it
may restart, they must end with the module. Those of wider fixtures are not checked.
"""

import gc
import os
import subprocess
import threading
import time
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

import psutil
import pytest

from tests.support.waiting import Deadline

VARIABLE = "STARTED_BY_TEST"
GRACE_S = 20
"""How long they may take to end. The child processes of a killed node, for example, end only after it."""

_known_threads = set()
_has_started_process = False
_has_failed = False
_tests = []
"""The tests since the last check."""


def list_client_threads():
    """Returns one thread of each client of librdkafka, whose names only Linux shows, and those of kafka-python."""
    found = {each.native_id: each.name for each in threading.enumerate() if type(each).__module__.startswith("kafka.")}
    with suppress(FileNotFoundError):
        for thread in os.listdir("/proc/self/task"):
            with suppress(OSError):
                if Path(f"/proc/self/task/{thread}/comm").read_text() == "rdk:main\n":
                    found[int(thread)] = "librdkafka"
    return found


@contextmanager
def kept_for_session():
    """The processes and clients that start in this block may outlive the test."""
    owner, before = os.environ.pop(VARIABLE, None), list_client_threads()
    try:
        yield
    finally:
        _known_threads.update(list_client_threads().keys() - before)
        if owner is not None:
            os.environ[VARIABLE] = owner


def pytest_configure(config):
    start = subprocess.Popen._execute_child

    def note_and_start(*arguments, **options):
        """Searching all processes would take longer than most unit tests do."""
        global _has_started_process
        _has_started_process = True
        return start(*arguments, **options)

    patches = pytest.MonkeyPatch()
    patches.setattr(subprocess.Popen, "_execute_child", note_and_start)
    config.add_cleanup(patches.undo)


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef):
    with kept_for_session() if fixturedef.scope in ("package", "session") else nullcontext():
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item):
    os.environ[VARIABLE] = _name_owner(item)
    _tests.append(item)
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    global _has_failed
    report = yield
    _has_failed |= not report.passed
    if call.when == "teardown" and not _tests:
        _has_failed = False
    return report


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item, nextitem):
    global _has_started_process
    result = yield
    item.funcargs = {name: each for name, each in item.funcargs.items() if isinstance(each, int | Path)}
    if _list_new_clients():
        gc.collect()  # It closes the clients that nothing uses any more, before they log their node's end.
    if nextitem is not None and nextitem.path == item.path and any(map(has_module_fixture, _tests)):
        return result
    owners = set(map(_name_owner, _tests))
    left = _end_processes(owners) if _has_started_process else []
    if not _has_failed:  # The traceback of a failure keeps its clients alive.
        left += [f"a client ({name})" for name in _wait_until_empty(_list_new_clients)]
    _known_threads.update(list_client_threads())
    who = "this test" if len(_tests) == 1 else "a test of this file"
    _tests.clear()
    _has_started_process = False
    if left:
        pytest.fail(f"{who} has left running:\n" + "\n".join(left), pytrace=False)
    return result


def has_module_fixture(item):
    return any(found[-1].scope in ("class", "module") for found in item._fixtureinfo.name2fixturedefs.values())


def _name_owner(item):
    return f"{os.getpid()} {item.nodeid[:200]!a}"


def _list_new_clients():
    return [name for thread, name in list_client_threads().items() if thread not in _known_threads]


def _end_processes(owners):
    def is_left(process):
        # `multiprocessing` starts this helper once, and it ends with this process.
        is_helper = "multiprocessing.resource_tracker" in " ".join(process.info["cmdline"] or ())
        return (process.info["environ"] or {}).get(VARIABLE) in owners and process.pid != os.getpid() and not is_helper

    def find():
        return [each for each in psutil.process_iter(["environ", "cmdline"]) if is_left(each)]

    left = _wait_until_empty(find)
    for process in left:
        with suppress(psutil.NoSuchProcess):
            process.kill()
    return [f"process {each.pid}: {' '.join(each.info['cmdline'] or ())[:300]}" for each in left]


def _wait_until_empty(find):
    deadline = Deadline(GRACE_S)
    while (found := find()) and not deadline.has_passed:
        time.sleep(0.02)
    return found
