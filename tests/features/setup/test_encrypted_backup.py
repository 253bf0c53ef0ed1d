"""`init --encrypt-backup`, and the commands that must keep working with it."""

import shutil
from contextlib import ExitStack

import pytest

from commands.setup.cluster_key import read_key
from storage.remote.location import parse_url
from storage.remote.opening import open_store
from tests.features.setup.nodes import kill_services
from tests.support.encrypted_backups import find_readable
from tests.support.s3_server import ACCESS_KEY, SECRET_KEY, S3Server

TEXTS = {"payroll", "salary of Ada", "barnabas-admin", "StandardAuthorizer"}


def folder_url(tmp_path, name):
    (tmp_path / name).mkdir()
    return f"file://{tmp_path}/{name}"


@pytest.mark.parametrize(
    "is_bucket",
    [pytest.param(False, id="folder", marks=pytest.mark.extended), pytest.param(True, id="s3", marks=pytest.mark.long)],
)
def test_the_saved_key_alone_restores_what_the_store_does_not_show(nodes, tmp_path, is_bucket):
    old, new = nodes[:2]
    with ExitStack() as stack:
        if is_bucket:
            server = stack.enter_context(S3Server(tmp_path / "store"))
            (tmp_path / "keys").write_text(f"AWS_ACCESS_KEY_ID={ACCESS_KEY}\nAWS_SECRET_ACCESS_KEY={SECRET_KEY}\n")
            options, location = (server.url("kafka"), "--backup-credentials=keys"), server.location("kafka")
        else:
            options = (folder_url(tmp_path, "backup"),)
            location = parse_url(options[0])
        stack.callback(kill_services, tmp_path)
        said = old.init("--encrypt-backup", "--backup", *options)
        saved = shutil.copy(old.key, tmp_path)
        secret = read_key(old.key).backup_secret
        assert "It is encrypted" in said and secret not in said + (old.folder / "node.log").read_text()
        assert sorted(name for name, data in old.read_files().items() if secret.encode() in data) == [
            ".applied.key",
            "cluster.key",
            "node.env",
        ]
        described = old.run("config", "get", "broker", 1, "--all").stdout
        assert read_key(old.key).secret_id in described and secret not in described
        assert "does not know" not in old.run("doctor", code=None).stdout
        old.run("produce", "payroll", "salary of Ada")
        old.run("service", "stop")
        shutil.rmtree(old.folder)
        new.init("--restore", "--key", saved, "-y")
        assert new.read_values("payroll") == ["salary of Ada"]
        assert not find_readable(open_store(location), TEXTS | {secret})


@pytest.mark.long
def test_encryption_is_turned_on_kept_and_renewed(nodes, tmp_path):
    first, second, third, restored = nodes
    plain, encrypted, renewed, tiered = (folder_url(tmp_path, each) for each in ("plain", "new", "renewed", "tier"))
    (tmp_path / "settings").write_text(f"barnabas.tiered.url={tiered}\n")
    first.init("--backup", plain, "--settings=settings")
    second.join(2, first)
    first.run("produce", "payroll", "salary of Ada")
    plain_key = shutil.copy(first.key, tmp_path / "plain.key")
    turn_on = ("init", *first.place, "--encrypt-backup", "--backup", encrypted)
    assert "needs an empty URL" in first.refuse(*turn_on[:-2])

    said = first.run(*turn_on).stdout
    assert "again NOW" in said and f"{plain} stays readable" in said and "tiered topics are NOT encrypted" in said
    assert "needs an empty URL" in second.refuse("init", *second.place, *turn_on[-3:])
    assert "secret is missing" in second.refuse("init", *second.place, *turn_on[-2:])
    second.join(2, first)
    assert "secret is missing" in third.refuse("join", 3, *third.place, "--key", plain_key)
    before = first.read_files()
    assert "It is encrypted" in first.init() and "again NOW" not in first.run(*turn_on).stdout
    assert first.read_files() == before
    assert [first.rows("backup", "status", url)[0]["encrypted"] for url in (plain, encrypted)] == [False, True]
    assert find_readable(open_store(parse_url(plain)), TEXTS) == TEXTS

    first_key = shutil.copy(first.key, tmp_path / "first.key")
    assert "keeps its secret" in first.run("replace-key", "-y").stdout
    second.run("replace-key", "--key", first.key, "-y")
    assert read_key(second.key).secret == read_key(first_key).secret
    assert first.rows("backup", "verify", encrypted)[0]["intact"]
    assert not find_readable(open_store(parse_url(encrypted)), TEXTS)

    assert "confirm with --yes" in first.refuse(*turn_on[:-1], renewed)
    assert "readable for the previous key" in first.run(*turn_on[:-1], renewed, "-y").stdout
    second.join(2, first)
    first.init()
    for node in (second, first):
        node.run("service", "stop")
    restore = ("init", *restored.place, "--restore", "-y", "--key")
    assert "has moved" in restored.refuse(*restore, first_key)
    assert "secret is wrong" in restored.refuse(*restore, first_key, "--backup", renewed)
    restored.run(*restore, first.key)
    assert restored.read_values("payroll") == ["salary of Ada"]
