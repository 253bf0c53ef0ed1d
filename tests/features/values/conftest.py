from unittest.mock import Mock

import pytest

from barnabas.testing import Broker
from client.addresses import parse_addresses
from client.settings import Settings
from gateway.console.serving import console_of
from tests.features.values.tools import Tools
from tests.support.waiting import DEADLINE_S


@pytest.fixture(scope="package")
def broker_and_console(tmp_path_factory):
    proxy_file = tmp_path_factory.mktemp("proxy") / "rest.properties"
    proxy_file.write_text("consumer.isolation.level=read_committed")
    config = {
        "log.retention.ms": "-1",
        "log.cleaner.backoff.ms": "100",
        "gateway.rest.config": str(proxy_file),
    }
    with Broker(config) as broker:
        yield (
            broker,
            console_of(parse_addresses(broker.bootstrap_servers), Settings(), registry_url=broker.schema_registry_url),
        )


@pytest.fixture
def tools(broker_and_console, capsys, monkeypatch, tmp_path):
    # The commands run in this process, and must leave it as it is.
    monkeypatch.setattr("commands.client.main.prepare", lambda: None)
    monkeypatch.setattr("commands.records.read_loop.ReadLoop.stop_at", lambda *_: None)
    for module in ("records.stoppable_input", "records.writer"):
        monkeypatch.setattr(f"commands.{module}.signal", Mock())
    monkeypatch.setattr("gc.set_threshold", lambda _: None)
    for name in (
        "commands.records.record_checks.REGISTRY_TIMEOUT_S",
        "commands.records.decoder.TIMEOUT_S",
        "admin.stored_records.READ_TIMEOUT_S",
    ):
        monkeypatch.setattr(name, DEADLINE_S)
    return Tools(*broker_and_console, capsys, tmp_path)
