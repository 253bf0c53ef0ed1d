"""The key, the certificates, and edits of users' files."""

import argparse
import ssl

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from commands.connecting.connection import read_properties
from commands.setup.arguments import parse_client_name, parse_host
from commands.setup.cluster_key import create_key, read_key
from commands.setup.environment_file import read_variables, set_variables
from commands.setup.file_changes import plan_settings
from commands.setup.host_checks import choose_bind_address
from commands.setup.installation import Installation
from commands.setup.node_settings import NodeSpec, Ports, build_server_settings, read_spec
from commands.setup.plan import SetupError
from commands.setup.units import build_unit
from config.property_text import parse_properties
from config.property_writer import as_properties, set_properties

KEY = replace(create_key("cluster"), brokers=("localhost:9094",), controllers=("localhost:9093",))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", " ", "\n\xa0"])
def test_key_survives_editors_and_password_managers(tmp_path, encoding, line_end):
    (tmp_path / "key").write_bytes(KEY.encode().decode().replace("\n", line_end).encode(encoding))
    assert read_key(tmp_path / "key") == KEY


@pytest.mark.parametrize(
    "content",
    [
        b"",
        KEY.encode()[:-40],
        replace(KEY, ca_private_key=create_key("").ca_private_key).encode(),
        KEY.authority.pem.encode(),
    ],
    ids=["empty", "cut", "mixed", "certificate"],
)
def test_damaged_key_is_refused(tmp_path, content):
    (tmp_path / "key").write_bytes(content)
    with pytest.raises(SetupError, match="not a whole cluster key"):
        read_key(tmp_path / "key")


@pytest.mark.parametrize("host", ["host1.example", "10.0.0.1", "fd00::1"])
def test_strict_verifier_accepts_certificates_that_outlive_the_cluster(tmp_path, host):
    (tmp_path / "node.pem").write_text(KEY.authority.issue("node", host))
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    serving.load_cert_chain(tmp_path / "node.pem")
    trusting = ssl.create_default_context(cadata=KEY.authority.pem)
    trusting.verify_flags |= ssl.VERIFY_X509_STRICT
    buffers = [ssl.MemoryBIO(), ssl.MemoryBIO()]
    client = trusting.wrap_bio(*buffers, server_hostname=host)
    for side in (client, serving.wrap_bio(*reversed(buffers), server_side=True)):
        with pytest.raises(ssl.SSLWantReadError):
            side.do_handshake()
    client.do_handshake()
    assert int(client.getpeercert()["notAfter"].split()[3]) > 2120


@given(st.text("ab=: #\\\n\r"), st.dictionaries(st.sampled_from("abc"), st.none() | st.text()))
@pytest.mark.extended
def test_setting_properties_changes_no_other_key(text, changes):
    def parse(text):
        return {each.key: each.value for each in parse_properties(text) if each.key == each.key.strip()}

    expected = {key: value for key, value in (parse(text) | changes).items() if value is not None}
    assert parse(set_properties(text, changes)) == expected


@pytest.mark.parametrize("encoding", ["utf-8", "latin-1"])
def test_edit_keeps_the_bytes_of_other_lines_and_hides_secrets(tmp_path, encoding):
    file = tmp_path / "server.properties"
    file.write_bytes("# Größe\r\nedited = ü\r\nport: 1,\\\r\n 2\r\n".encode(encoding))
    before = {"edited": "a", "removed": "b", "port": "1"}
    (change,) = plan_settings(file, before, before | {"port": "3", "password": "secret"}, 0o600)
    assert change.content == "# Größe\r\nedited = ü\r\nport=3\r\npassword=secret\r\n".encode(encoding)
    assert change.description == ["server.properties: port=3", "server.properties: set password"]


def test_new_address_keeps_the_users_listener(tmp_path):
    installation = Installation(str(tmp_path))
    settings = build_server_settings(installation, NodeSpec(1, "localhost", "0.0.0.0", Ports(), tmp_path, 1), KEY)
    for key in ("listeners", "advertised.listeners"):
        settings[key] += ",LOCAL://127.0.0.1:7000"
    settings["listener.security.protocol.map"] += ",LOCAL:SSL"
    file = installation.server_settings
    file.write_text(as_properties(settings))
    old = read_spec(installation)
    versions = [build_server_settings(installation, each, KEY) for each in (old, old._replace(host="fd00::1"))]
    file.write_bytes(plan_settings(file, *versions, 0o600)[0].content)
    moved = settings["advertised.listeners"].replace("localhost", "[fd00::1]")
    assert read_properties(str(file)) == settings | {"advertised.listeners": moved}


def test_variables_are_read_as_people_write_them(tmp_path):
    command = """mail -s "$TITLE" 'a\\b' `id`"""
    text = set_variables("# keys\r\nexport A='x y'\r\nB = plain/+=\r\nC=old\r\n", {"C": command})
    (tmp_path / "a.env").write_text(text, "utf-8-sig")
    assert read_variables(tmp_path / "a.env") == {"A": "x y", "B": "plain/+=", "C": command}


def test_unit_waits_for_the_data_disk(tmp_path):
    assert '\nRequiresMountsFor="/mnt/my disk/100%%"\n' in build_unit("barnabas.service", "/mnt/my disk/100%")


@pytest.mark.parametrize(
    "name", ["", "shop.eu", "shop_eu", "shop*", "ü", "shop\n", "../a", "ANONYMOUS", "barnabas-admin"]
)
def test_invalid_client_names(name):
    with pytest.raises(argparse.ArgumentTypeError):
        parse_client_name(name)


@pytest.mark.parametrize("host", ["", "0.0.0.0", "host:9092", "http://host", "a b", "my_host", "10.0.1", "2"])
def test_invalid_hosts(host):
    with pytest.raises(argparse.ArgumentTypeError):
        parse_host(host)


def test_address_of_another_machine_is_refused():
    with pytest.raises(SetupError, match="is not this machine"):
        choose_bind_address("203.0.113.9")  # It only tries to bind the address.
