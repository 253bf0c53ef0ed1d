"""Who gets the name of the person behind `sudo`, and when."""

import pytest

from client.addresses import parse_addresses
from client.client import Client
from client.connection import Connection
from client.errors import LoginRefusedError
from client.settings import Settings, settings_of
from protocol.extensions.tags import Tag, read_tag
from tests.features.console.secured import PLAIN_PASSWORD, PLAIN_USER, secured
from tests.features.operations.test_connections import build_login
from tests.support.node import running_node
from tests.support.ports import free_ports


def test_only_a_barnabas_node_gets_the_name_and_only_after_the_login(tmp_path, monkeypatch):
    sent, encode = [], Connection._encode

    def note_request(connection, request, *arguments):
        sent.append(read_tag(request, Tag.CLAIMED_NAME) or type(request).__name__)
        return encode(connection, request, *arguments)

    def connect(port, settings):
        sent.clear()
        (address,) = parse_addresses(f"127.0.0.1:{port}")
        with Client([address], settings._replace(claimed_name="ann")) as client:
            client.connection(address)

    port, users_port, controller_port = free_ports(3)
    with running_node(tmp_path, secured(port, users_port, controller_port)):
        monkeypatch.setattr(Connection, "_encode", note_request)
        connect(users_port, settings_of(build_login(PLAIN_USER, PLAIN_PASSWORD, "PLAIN")))
        assert sent.index(b"ann") > sent.index("SaslAuthenticateRequest")
        with pytest.raises(LoginRefusedError):
            connect(users_port, settings_of(build_login(PLAIN_USER, "wrong", "PLAIN")))
        assert b"ann" not in sent
        connect(controller_port, Settings())
        assert b"ann" in sent
        # With another client id, the broker responds as Apache Kafka does.
        monkeypatch.setattr("protocol.extensions.private_api.ADMIN_CALLS_CLIENT_ID", "other")
        connect(port, Settings())
        assert b"ann" not in sent
