"""Each example is run as its user would run it, with the fixtures that the installed plugin brings."""

from __future__ import annotations

import importlib.util
import os
import re
import subprocess
import sys
from importlib.metadata import entry_points
from pathlib import Path

import pytest

from tests.support.needs import needs

pytestmark = pytest.mark.extended

EXAMPLES = Path(__file__).resolve().parents[3] / "examples"


def run_pytest(directory: Path) -> str:
    """Runs the tests in a directory, and returns pytest's output."""
    needs(bool(entry_points(group="pytest11", name="barnabas")), "the plugin is not installed: make setup")
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--rootdir", str(directory)]
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


@pytest.mark.parametrize(
    ("name", "module", "count"),
    [
        pytest.param("aiokafka_service", "aiokafka", 2),
        pytest.param("charged_twice", "confluent_kafka", 1),
        pytest.param("confluent_kafka_service", "confluent_kafka", 2),
        pytest.param("faststream_app", "faststream", 2),
        pytest.param("queue_worker", "confluent_kafka", 3),
        pytest.param("two_hundred_tests", "xdist", 200, marks=pytest.mark.long),
    ],
)
def test_the_tests_of_an_example_pass(name: str, module: str, count: int) -> None:
    needs(importlib.util.find_spec(module) is not None, module)
    said = run_pytest(EXAMPLES / name)
    assert re.search(rf"^=+ {count} passed(, 1 xfailed)? in ", said, re.MULTILINE), said


def test_every_example_is_run() -> None:
    [parameters] = [mark for mark in test_the_tests_of_an_example_pass.pytestmark if mark.name == "parametrize"]  # type: ignore[attr-defined]
    names = [row.values[0] for row in parameters.args[1]]
    names.append("click_counts")  # guide/test_pipeline.py runs it, in an environment of its own.
    assert sorted(names) == sorted(each.name for each in EXAMPLES.iterdir())


FAILING = """\
import sys

def test_that_fails(kafka):
    kafka.produce("orders", "x")
    kafka.fail("Produce", 6)
    assert kafka.records("orders") == []

def test_without_a_broker():
    pass
"""


def test_a_failure_report_shows_the_brokers_contents(tmp_path: Path) -> None:
    (tmp_path / "test_failing.py").write_text(FAILING)
    said = run_pytest(tmp_path)
    assert "1 failed, 1 passed" in said
    assert re.search(r"^-+ kafka -+\ntopic orders: 1 record\(s\)$", said, re.MULTILINE), said


UNUSED_FAULTS = """\
import pytest
from confluent_kafka import Producer

def test_faults(kafka):
    kafka.fail("Produce", "INVALID_RECORD", topic="ordrs")
    kafka.fail("Produce", "INVALID_RECORD", topic="orders")
    kafka.fail("Produce", "INVALID_RECORD", times=0)
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers})
    producer.produce("orders", b"one")
    producer.flush()
    kafka.kill()
    kafka.start()

@pytest.mark.kafka_cluster(nodes=1)
def test_cluster(kafka_cluster):
    kafka_cluster.delay("Heartbeat", 1, group="billing")
"""


def test_a_fault_that_never_happened_gives_a_warning_with_its_line(tmp_path):
    (tmp_path / "test_unused.py").write_text(UNUSED_FAULTS)
    said = run_pytest(tmp_path)
    assert "2 passed, 2 warnings" in said, said
    assert re.findall(r"test_unused.py:(\d+): UnusedFaultWarning: (.*)", said) == [
        ("5", "the fault in Produce (topic='ordrs') never happened: there is no topic ordrs (did you mean orders?)"),
        ("16", "the fault in Heartbeat (group='billing') never happened: there is no group billing"),
    ]


WITH_GEVENT = """\
import gevent
from gevent import monkey

def test_first(kafka):
    kafka.produce("orders", "first")

def test_that_patches(kafka):
    monkey.patch_all()
    gevent.spawn_later(0.01, kafka.produce, "orders", "x" * 900_000)
    assert len(kafka.wait_for_records("orders")) == 1
    with gevent.Timeout(0.01, False):
        kafka.wait_for_records("never", timeout=600)
    kafka.kill()
    kafka.start()
    kafka.pause()

def test_next(kafka):
    assert kafka.produce("orders", "next").offset == 0
"""


@pytest.mark.parametrize(
    "conftest",
    [
        pytest.param("", id="late"),
        pytest.param("import gevent.monkey as m; m.patch_all()", id="early", marks=pytest.mark.long),
    ],
)
def test_gevent_neither_hangs_a_test_nor_affects_the_next(tmp_path, conftest):
    needs(importlib.util.find_spec("gevent") is not None, "gevent")
    (tmp_path / "conftest.py").write_text(conftest)
    (tmp_path / "test_gevent.py").write_text(WITH_GEVENT)
    assert "3 passed" in (output := run_pytest(tmp_path)), output


TIMEOUT_AT_THE_START = """\
import pytest
from barnabas.testing.process import NodeProcess

def await_ready(self, original=NodeProcess.await_ready):
    NodeProcess.await_ready = original
    pytest.fail("Timeout")  # as pytest-timeout does

NodeProcess.await_ready = await_ready

def test_first(kafka):
    pass

def test_next(kafka):
    assert kafka.produce("orders", "next").offset == 0
"""


def test_a_timeout_during_the_first_start_fails_only_that_test(tmp_path):
    (tmp_path / "test_timeout.py").write_text(TIMEOUT_AT_THE_START)
    output = run_pytest(tmp_path)
    assert "1 passed, 1 error" in output and "ERROR test_timeout.py::test_first" in output, output


WITH_A_SESSION_FIXTURE = """\
import multiprocessing
import pytest
from confluent_kafka import Producer

def test_that_leaves_a_fault(kafka):
    kafka.fail("Produce", "INVALID_RECORD", times=None)

def test_without_the_fault(kafka_broker):
    producer = Producer({"bootstrap.servers": kafka_broker.bootstrap_servers})
    producer.produce("orders", b"one")
    producer.flush()
    assert len(kafka_broker.records("orders")) == 1

def test_that_pauses(kafka):
    kafka.pause()

def test_without_the_pause(kafka_broker):
    kafka_broker.create_topic("payments")

@pytest.fixture(scope="session")
def address(kafka_broker):
    return kafka_broker.bootstrap_servers

def test_that_stops(kafka, address):
    kafka.produce("orders", "one")
    kafka.stop()
    assert kafka.start().records("orders") == []
    kafka.stop()

def test_that_stops_in_a_child(kafka):
    def restart():
        kafka.stop()
        assert kafka.start().records("orders") == []

    kafka.produce("orders", "one")
    (child := multiprocessing.get_context("fork").Process(target=restart)).start()
    child.join()
    assert (child.exitcode, len(kafka.records("orders"))) == (0, 1)

def test_with_the_same_address(kafka, address):
    assert kafka.bootstrap_servers == address
"""


def test_faults_end_for_fixtures_of_a_wider_scope_too(tmp_path):
    (tmp_path / "test_session.py").write_text(WITH_A_SESSION_FIXTURE)
    assert "7 passed" in (output := run_pytest(tmp_path)), output


def test_a_run_without_brokers_loads_nothing_of_them(tmp_path: Path) -> None:
    program = "import sys, barnabas.pytest_plugin as _; print(sorted(m for m in sys.modules if 'barnabas.' in m))"
    loaded = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True, cwd=tmp_path)
    assert loaded.stdout.strip() == "['barnabas.pytest_plugin', 'barnabas.testing', 'barnabas.testing.plugin']"
