import pytest

from tests.features.guide.shell import Shell
from tests.support.node import running_node
from tests.support.ports import free_ports


@pytest.fixture
def node_settings():
    return {}


@pytest.fixture
def shell(tmp_path, node_settings):
    """A terminal beside a new node without passwords."""
    usual = {"console.port": 8080, "gateway.registry.port": 8081, "metrics.port": 9404}
    ports = dict(zip(usual, map(str, free_ports(len(usual))), strict=True))
    with running_node(tmp_path / "node", ports | node_settings) as node:
        addresses = {f"localhost:{usual[key]}": f"127.0.0.1:{port}" for key, port in ports.items()}
        yield Shell(
            tmp_path / "work",
            {"localhost:9092": node.bootstrap, **addresses},
            BARNABAS_BOOTSTRAP_SERVER=node.bootstrap,
            BARNABAS_SCHEMA_REGISTRY=f"http://{addresses['localhost:8081']}",
        )
