"""`init`, `client` and `replace-key` on one node."""

import json
import shutil
import socket

import psutil
import pytest

from broker.metadata.normalized_keys import has_choice
from broker.node.formatting import METADATA_DIRECTORY
from client.addresses import Address
from client.errors import ClientError
from commands.setup.cluster_key import read_key
from commands.setup.members import connect_with_key
from commands.setup.users import can_log_in
from fsck.metadata_salvage import SalvagedMetadata
from storage.files import DiskFiles
from tests.features.setup.nodes import folder_nodes, kill_services
from tests.support.manual import blocks
from tests.support.s3_server import ACCESS_KEY, SECRET_KEY, S3Server
from tests.support.waiting import wait_until

AS_SHOP = ("--command-config", "shop/java.properties")


@pytest.fixture(scope="module")
def first(tmp_path_factory):
    with folder_nodes(tmp_path_factory.mktemp("set up ü"), 1) as (node,):
        node.said = node.init("--notify", "echo \"$BARNABAS_EVENT\" >> 'the events.log'")
        node.said += node.run("client", "shop").stdout
        yield node


def read_password(node, folder="shop"):
    return json.loads((node.folder.parent / folder / "go.json").read_text())["password"]


def logs_in(node, user, password):
    return can_log_in(Address("127.0.0.1", node.port), (node.folder / "ca.pem").read_text(), user, password)


def test_client_uses_only_names_with_its_prefix(first):
    first.run("produce", "shop.orders", "one", *AS_SHOP)
    assert first.read_values("shop.orders", *AS_SHOP) == ["one"]
    assert "No right" in first.refuse("topic", "create", "shopping.orders", *AS_SHOP)
    assert first.rows("config", "get", "topic", "shop.orders", "flush.messages")[0]["value"] == "1"


def test_a_new_cluster_stores_the_choice_to_normalize_keys(first):
    assert has_choice(SalvagedMetadata(DiskFiles(), str(first.folder / "data" / METADATA_DIRECTORY)).image)


def test_init_ends_with_what_the_user_must_know(first):
    for text in ("A sync takes", "log.flush.interval.messages", f"http://127.0.0.1:{first.port + 4}", str(first.key)):
        assert text in first.said
    events = first.folder / "the events.log"
    wait_until(lambda: "started" in events.read_text())
    assert events.read_text() == "test\nstarted\n"
    assert "shows no certificate" not in (first.folder / "node.log").read_text()


def test_secrets_are_only_in_private_files(first):
    key = read_key(first.key)
    secrets = [
        read_password(first),
        key.derive_password("barnabas-admin"),
        key.derive_password("barnabas-registry"),
        "PRIVATE KEY",
        "ca_private_key",
    ]
    node = psutil.Process(first.pid)
    public = (
        first.said
        + str([node.cmdline(), node.environ()])
        + "".join(each.read_text() for each in first.folder.glob("*.log"))
    )
    assert not [each for each in secrets if each in public]
    files = [
        each for folder in (first.folder, first.folder.parent / "shop") for each in folder.iterdir() if each.is_file()
    ]
    assert {each.stat().st_mode & 0o777 for each in files if any(one in each.read_text() for one in secrets)} == {0o600}


def test_repeated_commands_change_nothing(first):
    before = (first.pid, first.read_files(), read_password(first))
    first.init()
    first.run("client", "shop")
    assert (first.pid, first.read_files(), read_password(first)) == before


@pytest.mark.extended
def test_dry_runs_change_nothing(first, nodes):
    before = (first.pid, first.read_files(), first.rows("user", "list"), first.rows("acl", "list"))
    for words in (["client", "other"], ["replace-key"], ["change-address", "localhost"], ["service", "restart"]):
        assert "  2. " in first.run(*words, "--dry-run").stdout
    assert "Format" in nodes[0].init("--dry-run")
    assert "Format" in nodes[1].join(2, first, "--dry-run")
    assert (first.pid, first.read_files(), first.rows("user", "list"), first.rows("acl", "list")) == before
    assert not [
        *nodes[0].folder.parent.iterdir(),
        *first.folder.parent.glob("other"),
        *first.folder.parent.glob("new-*"),
    ]
    assert logs_in(first, "shop", read_password(first))


@pytest.mark.extended
def test_client_takes_over_nothing(first, tmp_path):
    first.run("user", "create", "carol", stdin="secret\n")
    first.run("acl", "allow", "User:dave", "read", "topic", "salaries")
    assert "has not set its password" in first.refuse("client", "carol", "--new-password")
    assert "already has ACLs" in first.refuse("client", "dave")
    assert "--new-password" in first.refuse("client", "shop", "-o", tmp_path / "elsewhere")
    assert "another user" in first.refuse("client", "erin", "-o", "shop")
    (tmp_path / "go.json").write_text("mine")
    assert "has other files" in first.refuse("client", "erin", "-o", tmp_path)
    assert logs_in(first, "carol", "secret") and logs_in(first, "shop", read_password(first))


@pytest.mark.extended
def test_leaked_password_never_returns(first):
    first.run("client", "leaky")
    passwords = [read_password(first, "leaky")]
    first.run("client", "leaky", "--new-password")
    passwords.append(read_password(first, "leaky"))
    first.run("user", "delete", "leaky", "-y")
    first.run("client", "leaky")
    assert [logs_in(first, "leaky", each) for each in (*passwords, read_password(first, "leaky"))] == [
        False,
        False,
        True,
    ]


@pytest.mark.extended
def test_registering_schemas_needs_the_option(first):
    (first.folder.parent / "a.avsc").write_text('"string"')
    assert "covers all subjects" in first.run("client", "writer", "--register-schemas").stderr
    first.run("schema", "register", "any", "a.avsc", "--command-config", "writer/java.properties")
    first.refuse("schema", "register", "shop.a", "a.avsc", *AS_SHOP)
    assert [each["subject"] for each in first.rows("schema", "list", *AS_SHOP)] == ["any"]


@pytest.mark.extended
def test_checks_come_before_any_change(first, nodes, tmp_path):
    new = nodes[0]
    init = ("init", *new.place)
    with socket.create_server(("127.0.0.1", new.port + 3)):
        assert f"port {new.port + 3}, for the registry" in new.refuse(*init)
    assert "does not exist" in new.refuse(*init, "--backup", f"file://{tmp_path}/missing")
    assert "must be one URL" in new.refuse(*init, "--ping", "nonsense")
    (tmp_path / "full/photos").mkdir(parents=True)
    assert "is not empty" in new.refuse(*init, "--data", "full")
    assert "has the data of cluster" in new.refuse(*init, "--data", first.folder / "data")
    assert "stop it first" in new.refuse(*init, "--adopt", first.folder / "data")
    assert "node 1 is running" in new.refuse("join", 1, *new.place, "--key", first.key)
    assert "still runs" in new.refuse(
        *init, "--restore", "--key", first.key, "--backup", f"file://{tmp_path}/full", "-y"
    )
    assert not new.folder.exists()
    new.folder.mkdir()
    new.file.write_text("node.id=7\n")
    assert "set up by hand" in new.refuse(*init)
    assert "change-address" in first.refuse("init", "localhost")
    assert "needs three" in first.refuse("cluster", "grow")


@pytest.mark.extended
def test_empty_disk_founds_no_cluster_and_is_restored(nodes, tmp_path):
    node, other = nodes[:2]
    (tmp_path / "backup").mkdir()
    node.init()
    node.run("produce", "orders", "one")
    edited = node.file.read_text().replace(
        "log.flush.interval.messages=1\n", "# Mine\nlog.flush.interval.messages = 4\n"
    )
    node.file.write_text(edited)
    url = f"file://{tmp_path}/backup"
    assert "Writes are not synced" in node.init("--backup", url)
    assert node.file.read_text() == f"{edited}barnabas.backup.url={url}\n"
    node.run("service", "stop")
    assert "newer than the backup" in node.refuse("init", *node.place, "--restore", "-y")
    shutil.rmtree(node.folder / "data")
    assert "has no data of cluster" in node.refuse("serve", node.file)
    assert not (node.folder / "data").exists()
    assert "backup of another cluster" in other.refuse("init", *other.place, "--backup", url)
    node.init("--restore", "-y")
    assert node.read_values("orders") == ["one"]


@pytest.mark.extended
def test_key_alone_restores_from_a_bucket(nodes, tmp_path):
    old, new = nodes[:2]
    (example,) = blocks("run/production", "A backup in a bucket", "ini")
    keys = tmp_path / "bucket.env"
    with S3Server(tmp_path / "store") as store:
        options = ("--backup", store.url("kafka"), "--backup-credentials", keys)
        keys.write_text(example)
        assert "cannot be read" in old.refuse("init", *old.place, *options)
        keys.write_text(example.replace("=KEY", f"={ACCESS_KEY}").replace("=SECRET", f"={SECRET_KEY}"))
        assert SECRET_KEY not in old.init(*options)
        keys.unlink()
        old.run("produce", "orders", "one")
        old.run("service", "stop")
        new.init("--restore", "--key", old.key, "-y")
        assert new.read_values("orders") == ["one"]
        kill_services(new.folder)


@pytest.mark.extended
def test_replaced_key_grants_nothing(nodes, tmp_path):
    node, thief = nodes[:2]
    node.init()
    node.run("client", "shop")
    leaked = read_key(shutil.copy(node.key, tmp_path / "leaked.key"))
    shutil.copy(node.folder / "admin.pem", tmp_path / "leaked.pem")
    assert "confirm with --yes" in node.refuse("replace-key")
    assert "All nodes have it" in node.run("replace-key", "-y").stdout
    assert logs_in(node, "shop", read_password(node, "new-clients/shop"))
    assert not logs_in(node, "shop", read_password(node))
    for user in ("barnabas-admin", "barnabas-registry"):
        assert not logs_in(node, user, leaked.derive_password(user))
    with pytest.raises(ClientError, match="certificate"), connect_with_key(leaked, leaked.brokers) as client:
        client.view()
    # A thief would accept the new CA, so the node has to refuse the old certificate.
    (tmp_path / "thief").write_text(
        f"{(node.folder / 'admin.properties').read_text()}ssl.keystore.location=leaked.pem\n"
    )
    assert "certificate" in node.refuse("topic", "list", "--command-config", "thief")
    assert "key is outdated" in thief.refuse("join", 2, *thief.place, "--key", "leaked.key")
    assert "has been replaced" in node.refuse("replace-key", "--key", "leaked.key")
    node.run("schema", "list")
