"""Fixtures that every suite may use."""

from __future__ import annotations

import asyncio
import itertools
import logging
import os
import signal
from collections.abc import Callable, Generator, Iterator
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import patch

import pytest
from hypothesis import HealthCheck, settings

from broker.environment.logs import SUBSYSTEMS
from tests.support import ignored_settings, leftovers, marks, needs, sampling, scheduling, seeds, virtual_time
from tests.support.client_timeouts import SlowNodeClient
from tests.support.dns import without_reserved_names
from tests.support.node import BarnabasNode, running_node

# A noisy machine is not a failure: examples may take as long as they take.
settings.register_profile("barnabas", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("barnabas")

# A store URL without an endpoint would otherwise reach the real cloud, and the instance's metadata service.
for variable in ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AZURE_STORAGE_ENDPOINT"):
    os.environ.pop(variable, None)
os.environ.update(dict.fromkeys(("AWS_ENDPOINT", "GOOGLE_BASE_URL", "AZURE_ENDPOINT"), "http://127.0.0.1:1"))

# No test may reach the developer's own cluster through a variable, a profile or /etc/barnabas/admin.properties.
for variable in ("BARNABAS_BOOTSTRAP_SERVER", "BARNABAS_COMMAND_CONFIG", "BARNABAS_SCHEMA_REGISTRY", "BARNABAS_DIR"):
    os.environ.pop(variable, None)
os.environ.pop("BARNABAS_BACKUP_SECRET", None)
os.environ["BARNABAS_PROFILE"] = "none"

# The defaults of `barnabas.testing` suit an idle machine. The examples inherit this too.
os.environ.setdefault("BARNABAS_TEST_TIMEOUT_FACTOR", "6")


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BarnabasNode]:
    """One running node, shared by the tests of a worker that neither stop it nor need it empty."""
    with running_node(tmp_path_factory.mktemp("node")) as running:
        yield running


@pytest.fixture
def own_node(tmp_path: Path) -> Iterator[BarnabasNode]:
    """A node of the test's own, to be stopped, killed and restarted."""
    with running_node(tmp_path / "node") as running:
        yield running


@pytest.fixture(scope="session", autouse=True)
def _reserved_names() -> Iterator[None]:
    with without_reserved_names():
        yield


@pytest.fixture(scope="session", autouse=True)
def _commands_wait_for_slow_nodes() -> Iterator[None]:
    with patch("commands.connecting.connection.Client", SlowNodeClient):
        yield


@pytest.fixture(autouse=True)
def _state_of_process() -> Iterator[None]:
    """Commands that a test calls set log levels for the whole process, and `serve` leaves signals ignored. Neither may
    affect the next test."""
    handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
    yield
    for number, handler in handlers.items():
        signal.signal(number, handler)
    for logger in map(logging.getLogger, itertools.chain(*SUBSYSTEMS.values())):
        if logger.level != logging.NOTSET:  # Setting a level visits every logger of the process.
            logger.setLevel(logging.NOTSET)


@pytest.fixture(scope="session", autouse=True)
def ignored_keys() -> Iterator[set[str]]:
    """The settings that nodes have ignored since the previous test, including the nodes of shared fixtures."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        yield ignored_settings.watch(monkeypatch)


@pytest.fixture(autouse=True)
def _settings_take_effect(request: pytest.FixtureRequest, ignored_keys: set[str]) -> Iterator[None]:
    yield
    keys = sorted(ignored_keys)
    ignored_keys.clear()
    if keys and not request.node.get_closest_marker("ignored_settings"):
        pytest.fail(f"a node ignored {keys}: correct that, or add the mark `ignored_settings`")


@pytest.fixture(autouse=True)
def _simulated_process(request: pytest.FixtureRequest) -> Iterator[None]:
    with virtual_time.simulated_process() if request.node.get_closest_marker("virtual_time") else nullcontext():
        yield


def pytest_asyncio_loop_factories(item: pytest.Item) -> dict[str, Callable[[], asyncio.AbstractEventLoop]]:
    if item.get_closest_marker("virtual_time"):
        return {"virtual": virtual_time.new_loop}
    return {"real": asyncio.new_event_loop}


_names = itertools.count(1)


@pytest.fixture
def unique(request: pytest.FixtureRequest) -> Callable[[str], str]:
    """Names of topics and groups that no other test of the session uses."""
    stem = "".join(each if each.isalnum() else "-" for each in request.node.name)[:60]
    return lambda what: f"{stem}-{what}-{next(_names)}"


def pytest_addoption(pluginmanager: pytest.PytestPluginManager) -> None:
    pluginmanager.register(sampling)


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(leftovers)
    config.pluginmanager.register(scheduling)
    # The parent process may have set signals to be ignored, as nohup and a shell's `&` do. Programs that tests start
    # would inherit that, but they do not inherit a handler, even one that does nothing.
    for number in (signal.SIGHUP, signal.SIGINT):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, lambda *_: None)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """A tier does not even import the files of the slower ones."""
    if not collection_path.match("test_*.py"):
        return None
    return marks.is_deselected(collection_path.read_text(encoding="utf-8"), config.option.markexpr) or None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    marks.check_extended_files(items)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and isinstance(item, pytest.Function) and (run := seeds.describe_run(item)):
        report.sections.append(("seed and logs", run))
    # A test's log output is sent to the reporting process as UTF-8, but file names need not be valid UTF-8.
    report.sections = [(name, text.encode(errors="backslashreplace").decode()) for name, text in report.sections]
    return report


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    needs.is_quick_test = not (item.get_closest_marker("extended") or item.get_closest_marker("long"))
    needs.may_use_docker = item.get_closest_marker("docker") is not None
