"""A node serves records over TLS even if its Python was built without optional features.

The Python that runs the tests does not matter: the features are removed from the node's Python.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from protocol.native import native
from tests.support.certificates import Authority, chain_of
from tests.support.librdkafka import produce, read_all
from tests.support.node import BarnabasNode

pytestmark = pytest.mark.extended

WITHOUT_NAMES = """
import os, sys
for name in ("memfd_create", "RWF_NOWAIT"):
    vars(os).pop(name, None)
"""
"""conda-forge builds for an old release of Linux, as uv did for years."""
WITHOUT_MODULES = """
for name in ("_bz2", "_ctypes", "_curses", "_dbm", "_lzma", "_posixshmem", "_sqlite3", "_uuid", "_zstd", "readline"):
    sys.modules[name] = None
"""
"""These modules are missing if Python is compiled, as pyenv does, on a machine that lacks their libraries."""
WITHOUT_HELPER = """
sys.modules["protocol.native._native"] = None
"""
"""Installed without a C compiler."""


@pytest.mark.parametrize(
    "lacking",
    [
        pytest.param("", id="complete"),
        pytest.param(WITHOUT_NAMES + WITHOUT_MODULES, id="sparse"),
        pytest.param(WITHOUT_NAMES + WITHOUT_MODULES + WITHOUT_HELPER, id="sparse, without the helper"),
    ],
)
def test_records_round_trip_over_tls(lacking: str, tmp_path: Path) -> None:
    authority = Authority()
    node = BarnabasNode(tmp_path / "node")
    node.properties |= {
        "listeners": f"SSL://127.0.0.1:{node.port},CONTROLLER://127.0.0.1:0",
        "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL",
        "ssl.client.auth": "required",
        **authority.identity(),
        **authority.trust,
    }
    (tmp_path / "sitecustomize.py").write_text(lacking)
    own = authority.issue("client@example.com")
    tls = {
        "security.protocol": "ssl",
        "ssl.ca.pem": authority.certificate,
        "ssl.certificate.pem": chain_of(own),
        "ssl.key.pem": own.private_key_pem.bytes().decode(),
    }
    values = [b"%d" % number * 5000 for number in range(100)]
    try:
        node.start({"PYTHONPATH": str(tmp_path)})
        produce(node.bootstrap, "orders", values, tls)
        assert [each.value for each in read_all(node.bootstrap, "orders", settings=tls)] == values
        assert node.stop() == 0
    finally:
        node.kill()
    assert ("the C extension is missing" in node.log_text()) == (WITHOUT_HELPER in lacking or native is None)
    assert "Traceback" not in node.log_text(), node.log_text()
