"""A kept encrypted backup stays readable with its key. The commands that take a URL find its secret, or say so."""

import json
import shutil

import pytest
from msgspec.structs import replace

from commands.main import main
from commands.setup.cluster_key import read_key
from config.backup_secret import SECRET_KEY, SECRET_VARIABLE
from protocol.records.batch import iter_batches
from restore.store_access import open_retrying_backup
from storage.backup.secret_check import BackupSecretError, check_secret
from storage.remote.location import parse_url
from tests.features.upgrades.encrypted_backup import FOLDER, TOPIC, VALUES
from tests.support.archives import unpack
from tests.support.encrypted_backups import OTHER_SECRET_TEXT
from tests.unit.restore.backups import BackupBuilder, contents


class KeptBackup:
    def __init__(self, archive, folder, capsys):
        unpack(archive, folder)
        self.url, self.key_file = f"file://{folder}/backup", folder / "cluster.key"
        self.key = read_key(self.key_file)
        self._capsys = capsys

    def run(self, *words, code=0):
        found = main([str(word) for word in words])
        output = self._capsys.readouterr()
        assert found == code and self.key.backup_secret not in str(output), output
        return output.err if code else output.out


@pytest.fixture(params=sorted(FOLDER.iterdir()), ids=lambda path: path.name.removesuffix(".tar.xz"))
def kept(request, tmp_path, capsys):
    return KeptBackup(request.param, tmp_path, capsys)


def test_it_is_restored_whole_with_its_key(kept, tmp_path):
    assert json.loads(kept.run("backup", "verify", kept.url, "--all", "--json", "--key", kept.key_file))["intact"]
    said = kept.run("restore", kept.url, "--key", kept.key_file, "--data", tmp_path / "data")
    assert f"give the node the secret, as {SECRET_KEY}" in said
    log = (tmp_path / f"data/{TOPIC}-0/{0:020d}.log").read_bytes()
    assert [bytes(each.value).decode() for batch in iter_batches(log) for each in batch.records()] == VALUES


@pytest.mark.parametrize(
    ("secret", "message"), [(None, "is missing"), (OTHER_SECRET_TEXT, "secret is wrong"), ("", "it is empty")]
)
def test_every_command_names_a_wrong_or_missing_secret(kept, tmp_path, monkeypatch, capsys, secret, message):
    if secret is not None:
        monkeypatch.setenv(SECRET_VARIABLE, secret)
    restore = ["restore", "--force", "--skip-damage", f"--data={tmp_path}/data"]
    for words in (["backup", "status"], ["backup", "list"], ["backup", "verify"], restore):
        assert main([*words, kept.url]) != 0
        output = capsys.readouterr()
        assert message in output.err and "damage" not in output.err and not output.out
    assert not (tmp_path / "data").exists()


@pytest.mark.parametrize("variable", [SECRET_VARIABLE, "KAFKA_BARNABAS_BACKUP_SECRET"])
def test_a_variable_gives_the_secret(kept, monkeypatch, variable):
    monkeypatch.setenv(variable, kept.key.backup_secret)
    assert json.loads(kept.run("backup", "status", kept.url, "--json"))["encrypted"]
    kept.run("backup", "verify", kept.url)


def test_a_fork_cannot_back_itself_up_in_the_clear(kept, tmp_path):
    (tmp_path / "fork").mkdir()
    fork, setting = f"file://{tmp_path}/fork", f"--override={SECRET_KEY}={kept.key.backup_secret}"
    kept.run("restore", kept.url, "--fork", fork, "--data", tmp_path / "data", setting)
    with pytest.raises(BackupSecretError, match="is missing"):
        check_secret(open_retrying_backup(parse_url(fork), None))


def test_the_machines_key_reads_any_backup_but_a_plain_one_at_its_own_url(kept, tmp_path, monkeypatch):
    monkeypatch.setenv("BARNABAS_DIR", str(tmp_path))
    (tmp_path / "admin.properties").write_text("bootstrap.servers=127.0.0.1:1\n")
    kept.run("backup", "list", kept.url)
    shutil.rmtree(tmp_path / "backup")
    (tmp_path / "backup").mkdir()
    plain = BackupBuilder()
    plain.point()
    for key, data in contents(plain.store).items():
        open_retrying_backup(parse_url(kept.url), None).put(key, [data])
    assert not json.loads(kept.run("backup", "status", kept.url, "--json"))["encrypted"]
    kept.key_file.write_bytes(replace(kept.key, backup_url=kept.url).encode())
    assert "is not encrypted" in kept.run("backup", "list", kept.url, code=1)
