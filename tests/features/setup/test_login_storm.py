"""A generated node finds a queue of clients, many of which have given up, and logs in all the others."""

import json
import os
import re
import signal
import socket
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from urllib.request import ProxyHandler, build_opener

import pytest

from client.addresses import Address
from client.connection import Connection
from commands.setup.node_settings import build_login, build_trust
from credentials.outgoing import Outgoing
from tests.support.tls_hello import build_client_hello
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended

GONE, PATIENT = 60, 60
"""Together they fit into the shortest accept queue that systems have."""


def read_total(node, name):
    with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{node.port + 5}/metrics", timeout=DEADLINE_S) as page:
        pattern = rf'socket_server_metrics_{name}_total\{{listener="CLIENTS".* (\S+)'
        return float(re.search(pattern, page.read().decode())[1])


def test_all_clients_that_wait_are_logged_in(nodes):
    node = nodes[0]
    node.init()
    node.run("client", "shop")
    settings = json.loads((node.folder.parent / "shop/confluent-kafka.json").read_text())
    login = build_login("shop", settings["sasl.password"]) | build_trust(settings["ssl.ca.pem"])
    security, address = Outgoing("SASL_SSL", login), Address("127.0.0.1", node.port)
    hello = build_client_hello(ssl.create_default_context(cadata=settings["ssl.ca.pem"]))
    failures = read_total(node, "failed_authentication")

    def log_in(connected):
        until_s = time.monotonic() + DEADLINE_S
        return Connection(address, "storm", time.monotonic, until_s, security, connected=connected)

    with ExitStack() as stack, ThreadPoolExecutor(PATIENT) as threads:
        os.kill(pid := node.pid, signal.SIGSTOP)
        try:
            sockets = [
                stack.enter_context(socket.create_connection(address, DEADLINE_S)) for _ in range(GONE + PATIENT)
            ]
            for each in sockets[:GONE]:
                each.sendall(hello)
                each.shutdown(socket.SHUT_WR)
            logins = threads.map(log_in, sockets[GONE:])
        finally:
            os.kill(pid, signal.SIGCONT)
        for each in logins:
            stack.enter_context(closing(each))
        assert {each.recv(1) for each in sockets[:GONE]} == {b""}
        assert read_total(node, "successful_authentication") >= PATIENT
        assert read_total(node, "failed_authentication") == failures
        assert not [each for each in node.rows("doctor", "--ignore", "disk-*") if each["severity"] != "note"]
