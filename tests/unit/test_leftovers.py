"""The check for processes and clients that a test leaves running."""

import re
import subprocess
import sys

import psutil

from tests.support.launcher import ROOT
from tests.support.needs import needs_linux
from tests.support.waiting import DEADLINE_S

TESTS = """
import subprocess

import pytest
from confluent_kafka import Producer

from tests.support import leftovers

leftovers.GRACE_S = 0
kept = []


def test_daemon():
    subprocess.run("sleep 600 > /dev/null 2>&1 &", shell=True, start_new_session=True)


def test_client():
    kept.append(Producer({"log_level": 0}))
    while not leftovers.list_client_threads():
        pass


@pytest.fixture
def client():
    leftovers.GRACE_S = 120
    return Producer({"log_level": 0})


def test_unused_client_and_ended_process(client):
    cycle = [Producer({"log_level": 0})]
    cycle.append(cycle)
    subprocess.run("true")


@pytest.fixture(scope="module")
def processes():
    started = []
    yield started
    for each in started:
        each.kill()
        each.wait()


def test_process_of_a_shared_fixture(processes):
    processes.append(subprocess.Popen(["sleep", "600"]))


@pytest.fixture(scope="module")
def shared_client():
    return Producer({"log_level": 0})


def test_it_still_runs(processes, shared_client):
    assert processes[0].poll() is None
"""


def test_only_the_tests_that_leave_something_running_fail(tmp_path):
    needs_linux("the names of threads")
    (tmp_path / "test_inner.py").write_text(TESTS)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "--disable-plugin-autoload", "-p", "tests.support.leftovers", "-rE", tmp_path],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=3 * DEADLINE_S,
    )
    assert re.findall(r"^ERROR \S*::(\w+)", done.stdout, re.MULTILINE) == ["test_daemon", "test_client"], done.stdout
    assert "5 passed, 2 errors" in done.stdout and "a client (librdkafka)" in done.stdout
    daemon = int(re.search(r"process (\d+): ", done.stdout)[1])
    assert not psutil.pid_exists(daemon) or psutil.Process(daemon).status() == psutil.STATUS_ZOMBIE
