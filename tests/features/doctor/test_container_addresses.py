"""What commands say about the mistakes that are usual in containers."""

import errno
import json
import socket

import pytest

from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.ports import free_ports


@pytest.mark.extended
def test_doctor_notices_an_advertised_port_of_another_cluster_and_its_advice_works(tmp_path):
    host_port, docker_port = free_ports(2)
    with running_node(tmp_path / "other") as other:
        settings = {
            "listeners": f"DOCKER://127.0.0.1:{docker_port},HOST://127.0.0.1:{host_port}",
            "advertised.listeners": f"DOCKER://127.0.0.1:{docker_port},HOST://{other.bootstrap}",
            "listener.security.protocol.map": "DOCKER:PLAINTEXT,HOST:PLAINTEXT",
        }
        with running_node(tmp_path / "node", settings) as node:
            commands = Commands(f"127.0.0.1:{host_port}")
            finding = json.loads(commands.run("doctor --json").out.splitlines()[0])
            assert finding["kind"] == "advertised-other-cluster"
            assert f"KAFKA_LISTENERS={settings['listeners']}" in finding["remedy"]
            node.properties["advertised.listeners"] = finding["remedy"].rpartition("advertised.listeners=")[2]
            node.restart()
            assert "advertised-" not in commands.run("doctor --json").out
            commands.text("topic create orders")
            assert "orders" in Commands(f"127.0.0.1:{docker_port}").text("topic list")


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("line", ["doctor", "schema list --schema-registry http://localhost:{port}"])
def test_a_closed_port_is_reported_as_such_without_ipv6(monkeypatch, line, order):
    class SocketWithoutIpv6(socket.socket):
        def __init__(self, family=-1, *arguments, **options):
            if family == socket.AF_INET6:
                raise OSError(errno.EAFNOSUPPORT, "Address family not supported by protocol")
            super().__init__(family, *arguments, **options)

    (port,) = free_ports(1)
    hosts = ((socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1"))[::order]
    addresses = [(family, socket.SOCK_STREAM, 0, "", (host, port)) for family, host in hosts]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: addresses)
    monkeypatch.setattr(socket, "socket", SocketWithoutIpv6)
    done = Commands(f"localhost:{port}").run(line.format(port=port))
    assert "refused" in done.out + done.errors
