from __future__ import annotations

from pathlib import Path

import pytest

from broker.environment.errors import StartupError
from broker.process import serve
from common.exits import FAILED
from config.properties import load_node_config
from tests.support.certificates import Authority
from tests.support.key_stores import key_store


def test_a_start_warns_once_of_listeners_that_are_open_to_others(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def refuse(*_: object) -> None:
        raise StartupError("this is far enough")

    monkeypatch.setattr(serve, "EarlySignals", object)  # the test's process keeps its own
    monkeypatch.setattr(serve, "format_new_directories", refuse)
    overrides = ["listeners=PLAINTEXT://:9092", "advertised.listeners=PLAINTEXT://here.example:9092"]
    loaded = load_node_config(overrides=overrides)
    assert serve.serve(loaded.config, loaded.warnings, {}) == FAILED
    said = [record.getMessage() for record in caplog.records if "open to other machines" in record.getMessage()]
    assert len(said) == 1


def test_a_wrong_key_store_password_is_reported_before_anything_is_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(serve, "EarlySignals", object)
    store, data = tmp_path / "store.p12", tmp_path / "data"
    store.write_bytes(key_store(Authority().issue()))
    properties = {
        "listeners": "SSL://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
        "log.dirs": str(data),
        "ssl.keystore.location": str(store),
        "ssl.keystore.password": "another",
    }
    config = load_node_config(overrides=[f"{key}={text}" for key, text in properties.items()]).config
    assert serve.serve(config, (), {}) == FAILED
    assert f"listener SSL: ssl.keystore.location = {store}: " in capsys.readouterr().err
    assert not data.exists()
