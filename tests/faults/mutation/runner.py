"""A pytest plug-in that runs the collected tests against each mutant, in a forked process."""

import os
import signal
import sys
import threading
import time
from collections import defaultdict

from _pytest.runner import runtestprotocol

from tests.faults.mutation.guards import UNOBSERVABLE
from tests.faults.mutation.mutants import function_named, mutants_of

HANG_S = 30
"""A test that takes this long has met an endless loop. These tests take some seconds at most."""


class MutationPlugin:
    def __init__(self, guards):
        """`guards` has the test paths of each function."""
        self._guards = guards

    def pytest_runtestloop(self, session):
        callers, count, survivors = self._find_callers(session), 0, []
        for name, paths in self._guards.items():
            related = tuple(f"tests/unit/{path}" for path in paths)
            tests = [each for each in callers[name] if each.nodeid.startswith(related)]
            for mutant in mutants_of(name):
                count += 1
                if not _kill(name, mutant, tests):
                    survivors.append(mutant.name)
                    _say(f"survives: {mutant.name}\n    {UNOBSERVABLE.get(mutant.name, 'NO REASON')}")
        session.testsfailed += sum(each not in UNOBSERVABLE for each in survivors)
        _say(f"{count} mutants, {len(survivors)} survive, {session.testsfailed} of them without a reason")
        return True

    def _find_callers(self, session):
        """Runs each test once in a child, and returns the tests that call each guard, the fastest first."""
        reading, writing = os.pipe()
        if not (pid := os.fork()):
            with os.fdopen(writing, "w") as pipe:
                self._trace(session, pipe)
            os._exit(0)
        os.close(writing)
        with os.fdopen(reading) as pipe:
            calls = sorted((float(seconds), int(index), name) for seconds, index, name in map(str.split, pipe))
        assert os.waitpid(pid, 0)[1] == 0, "a test fails without any mutant"
        callers = defaultdict(list)
        for _, index, name in calls:
            callers[name].append(session.items[index])
        return callers

    def _trace(self, session, pipe):
        names, called = {function_named(name).__code__: name for name in self._guards}, set()

        def on_call(frame, event, argument):
            called.add(frame.f_code)

        threading.settrace(on_call)
        for index, item in enumerate(session.items):
            started = time.monotonic()
            sys.settrace(on_call)
            if _fails(item):
                _say(f"{item.nodeid} fails")
                os._exit(1)
            sys.settrace(None)
            pipe.writelines(f"{time.monotonic() - started} {index} {names[code]}\n" for code in called & names.keys())
            called.clear()


def _kill(name, mutant, tests):
    """Returns whether a test fails with the mutant, and moves that test to the front for the next one."""
    reading, writing = os.pipe()
    if not (pid := os.fork()):
        function = function_named(name)
        function.__code__ = mutant.code
        for item in tests:
            os.write(writing, b".")
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            signal.alarm(HANG_S)
            if _fails(item):
                os._exit(1)
        os._exit(0)
    os.close(writing)
    with os.fdopen(reading, "rb") as pipe:
        started = len(pipe.read())
    is_killed = os.waitpid(pid, 0)[1] != 0
    if is_killed and started:
        tests.insert(0, tests.pop(started - 1))
    return is_killed


def _fails(item):
    item.config.option.tbstyle = "no"
    return any(report.failed for report in runtestprotocol(item, log=False))


def _say(line):
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()
