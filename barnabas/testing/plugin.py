"""The pytest fixtures `kafka`, `secure_kafka` and `kafka_cluster`.

pytest loads this module in every run, so it imports almost nothing. The broker's modules, and the hook that adds
details to failure reports, are loaded only when a test first uses one of these fixtures.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator, Mapping
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from pathlib import Path

    from . import Broker, Cluster

_START_TIMEOUT = pytest.StashKey[BaseException]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("kafka_apply", "a file for `barnabas apply`: the topics, schemas and users that each test finds")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "kafka_cluster(nodes=3, config={}, secure=False): how many nodes kafka_cluster has, and their settings",
    )


@pytest.fixture(scope="session")
def kafka_config() -> Mapping[str, str]:
    """The test brokers' settings, with the same keys as in a server.properties file. Override this fixture to add
    settings.
    """
    return {}


@pytest.fixture(scope="session")
def kafka_apply(pytestconfig: pytest.Config) -> Path | None:
    """A file to apply to the broker before each test, as `barnabas apply` does. To choose the file, set the pytest
    option kafka_apply, or override this fixture."""
    file = pytestconfig.getini("kafka_apply")
    return (pytestconfig.inipath.parent if pytestconfig.inipath else pytestconfig.rootpath) / file if file else None


@pytest.fixture(scope="session")
def kafka_broker(
    kafka_config: Mapping[str, str], kafka_apply: Path | None, request: pytest.FixtureRequest
) -> Iterator[Broker]:
    """A session-scoped Kafka broker. Use it in your own session-scoped fixtures, because pytest does not let them use
    `kafka`.

    The `kafka` fixture provides this same broker, and resets it for each test.
    """
    from . import Broker

    broker = Broker(kafka_config, apply=kafka_apply)
    try:
        broker.start()
    except pytest.fail.Exception as timeout:
        # pytest would raise it for every later test. `kafka` raises it only for this one.
        if "kafka" not in request.fixturenames:
            raise
        request.session.stash[_START_TIMEOUT] = timeout
    broker._keeps_address = True
    yield broker
    broker._keeps_address = False
    broker.stop()


@pytest.fixture
def kafka(kafka_broker: Broker, request: pytest.FixtureRequest) -> Iterator[Broker]:
    """An empty Kafka broker: it has no topics, groups or transactions. Its address is `kafka.bootstrap_servers`.

    The fixture's methods write and read records (`produce`, `records`, `wait_for_records`), report the progress of
    groups (`wait_until_reading`, `wait_until_consumed`, `committed`, `lag`), disturb them (`redeliver`, `rebalance`,
    `expire`), and inject faults (`fail`, `delay`, `disconnect`). One broker process serves all tests of a session or of
    a pytest-xdist worker.
    """
    if (timeout := request.session.stash.get(_START_TIMEOUT, None)) is not None:
        del request.session.stash[_START_TIMEOUT]
        raise timeout
    yield from _use_in_test(kafka_broker, request)


@pytest.fixture(scope="session")
def secure_kafka_broker(kafka_config: Mapping[str, str], kafka_apply: Path | None) -> Iterator[Broker]:
    """The session-scoped broker behind `secure_kafka`."""
    from . import Broker

    broker = Broker(kafka_config, apply=kafka_apply, secure=True)
    yield broker.start()
    broker.stop()


@pytest.fixture
def secure_kafka(secure_kafka_broker: Broker, request: pytest.FixtureRequest) -> Iterator[Broker]:
    """Like `kafka`, but with TLS, passwords and ACLs as in production. `secure_kafka.client("shop")` does what
    `barnabas client shop` does, and returns the settings for the application.
    """
    yield from _use_in_test(secure_kafka_broker, request)


def _use_in_test(broker: Broker, request: pytest.FixtureRequest) -> Iterator[Broker]:
    broker.reset()
    _show_with_failures(request, str(request.fixturename), broker)
    yield broker
    try:
        broker._warn_of_unused_faults()
    finally:  # `-W error` turns the warning into an exception.
        broker._end_test()


@pytest.fixture
def kafka_cluster(
    kafka_config: Mapping[str, str], kafka_apply: Path | None, request: pytest.FixtureRequest
) -> Iterator[Cluster]:
    """A new three-node Kafka cluster, whose nodes the test can `kill`, `pause`, `cut_off` and `start` again.

    Configure it with `@pytest.mark.kafka_cluster(nodes=5, config={"min.insync.replicas": "2"})`.
    """
    from . import Cluster

    marker = request.node.get_closest_marker("kafka_cluster")
    wanted: dict[str, Any] = {"apply": kafka_apply, **({} if marker is None else marker.kwargs)}
    if marker is not None and marker.args:
        raise pytest.UsageError("the marker kafka_cluster takes its arguments by name: nodes=5, config={...}")
    with Cluster(wanted.pop("nodes", 3), {**kafka_config, **wanted.pop("config", {})}, **wanted) as cluster:
        _show_with_failures(request, "kafka_cluster", cluster)
        yield cluster
        cluster._warn_of_unused_faults()


def _show_with_failures(request: pytest.FixtureRequest, name: str, broker: Broker | Cluster) -> None:
    """Adds details to pytest's report if the test fails: a summary of the broker's topics and groups, the requests that
    it rejected, and the warnings that it logged during the test.
    """
    manager = request.config.pluginmanager
    failures = manager.get_plugin(_Failures.NAME)
    if failures is None:
        failures = _Failures()
        manager.register(failures, _Failures.NAME)
    failures.watch(request.node, name, broker)


class _Failures:
    NAME = "barnabas-failures"

    def __init__(self) -> None:
        self._watched: list[tuple[pytest.Item, str, Broker | Cluster, dict[int, int]]] = []

    def watch(self, item: pytest.Item, name: str, broker: Broker | Cluster) -> None:
        self._watched = [each for each in self._watched if each[0] is item]
        self._watched.append((item, name, broker, broker.log_sizes()))

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, Any, None]:
        outcome = yield
        report: pytest.TestReport = outcome.get_result()
        if report.failed and report.when != "teardown":
            for watched, name, broker, sizes in self._watched:
                if watched is item:
                    report.sections.append((name, _describe_broker(broker, sizes)))


def _describe_broker(broker: Broker | Cluster, log_sizes: Mapping[int, int]) -> str:
    try:
        text = "\n".join([broker.summary() or "no topics, no groups", *broker._describe_refusals()])
    except Exception as error:  # This must not hide the test's own failure.
        text = f"it does not answer: {error}"
    return "\n".join([text, *(broker.log_text(node, size).rstrip() for node, size in log_sizes.items())]).rstrip()
