"""The backup's secret in the cluster key, and when `init --encrypt-backup` makes one."""

import json
from argparse import Namespace

import pytest
from msgspec.structs import replace

from commands.setup.backup_encryption import apply_option
from commands.setup.cluster_key import BACKUP, create_key, create_next_key, read_key
from commands.setup.installation import Installation
from commands.setup.plan import SetupError
from restore.store_access import open_retrying_backup
from storage.backup.encoding import encode_backup_id
from storage.backup.points import BACKUP_ID
from storage.remote.location import parse_url
from tests.support.encrypted_backups import SECRET, SECRET_TEXT

PLAIN = replace(create_key("MkU3OEVBNTcwNTJENDM2Qg"), brokers=("127.0.0.1:1",))
ENCRYPTED = replace(PLAIN, backup_url="file:///new", backup_secret=SECRET_TEXT)
OPTION = Namespace(encrypt_backup=True, restore=False)


def saved(tmp_path, fields):
    (tmp_path / "saved.key").write_text(json.dumps(fields))
    return tmp_path / "saved.key"


def test_only_a_key_with_a_secret_has_the_new_format(tmp_path):
    plain, encrypted = json.loads(PLAIN.encode()), json.loads(ENCRYPTED.encode())
    assert (plain["format"], encrypted["format"]) == (1, 2) and "backup_secret" not in plain
    assert (read_key(saved(tmp_path, plain)), read_key(saved(tmp_path, encrypted))) == (PLAIN, ENCRYPTED)
    for secret in (None, SECRET_TEXT[1:]):
        with pytest.raises(SetupError, match=r"not a whole cluster key.*backup_secret must be 64"):
            read_key(saved(tmp_path, encrypted | {"backup_secret": secret}))
    with pytest.raises(SetupError, match="newer release"):
        read_key(saved(tmp_path, {"format": 3}))


def test_a_new_ca_keeps_the_secret():
    assert create_next_key(ENCRYPTED).backup_secret == SECRET_TEXT


@pytest.fixture
def installation(tmp_path):
    return Installation(str(tmp_path))


@pytest.fixture
def urls(tmp_path):
    urls = {name: f"file://{tmp_path}/{name}" for name in ("empty", "plain", "encrypted")}
    for name in urls:
        (tmp_path / name).mkdir()
    for name, secret in (("plain", None), ("encrypted", SECRET)):
        open_retrying_backup(parse_url(urls[name]), secret).create(BACKUP_ID, encode_backup_id(bytes(16)))
    return urls


def test_a_new_secret_needs_an_empty_url(installation, urls):
    with pytest.raises(SetupError, match="needs a backup"):
        apply_option(installation, PLAIN, None, OPTION)
    for name in ("plain", "encrypted"):
        with pytest.raises(SetupError, match="needs an empty URL"):
            apply_option(installation, replace(PLAIN, backup_url=urls[name]), None, OPTION)
    first, second = (apply_option(installation, replace(PLAIN, backup_url=urls["empty"]), None, OPTION) for _ in "12")
    assert first.secret and first.secret != second.secret and first.revision_of(BACKUP) > 0


def test_only_the_option_with_a_new_and_empty_url_replaces_a_secret(installation, urls):
    key, copied = (replace(ENCRYPTED, backup_url=urls[name]) for name in ("empty", "encrypted"))
    assert apply_option(installation, key, key.backup_url, OPTION) == key
    assert apply_option(installation, key, "file:///old", Namespace(encrypt_backup=False)) == key
    assert apply_option(installation, key, "file:///old", Namespace(encrypt_backup=True, restore=True)) == key
    assert apply_option(installation, copied, "file:///old", OPTION) == copied
    assert apply_option(installation, key, "file:///old", OPTION).backup_secret not in (None, SECRET_TEXT)
