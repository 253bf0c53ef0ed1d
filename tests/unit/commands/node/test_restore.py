"""`barnabas restore` and `barnabas backup` on a backup in a folder."""

from __future__ import annotations

import json

import pytest

from commands.main import main
from tests.support.files_check import assert_sound
from tests.unit.restore.backups import CLUSTER_ID, START_MS, BackupBuilder, contents


@pytest.fixture
def url(tmp_path):
    backup = BackupBuilder()
    backup.topic("orders", 2)
    for _ in range(3):
        backup.append("orders", [b"value"])
        backup.point()
    for key, data in contents(backup.store).items():
        (tmp_path / "backup" / key).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "backup" / key).write_bytes(data)
    return f"file://{tmp_path}/backup"


@pytest.fixture
def run(capsys):
    def run(*words, code=0):
        try:
            found = main([str(word) for word in words])
        except SystemExit as ended:
            found = ended.code
        output = capsys.readouterr()
        assert found == code, output
        return output.err if code else output.out

    return run


def rows(text):
    return [json.loads(line) for line in text.splitlines()]


def test_a_restore_says_how_to_start_the_node(url, run, tmp_path):
    data = tmp_path / "data"
    assert "`barnabas restore --force`" in run("restore", url, "--data", data, code=1)
    assert run("restore", url, "--force", "--at", "2023-11-14T22:13:22.5Z", "--data", data).splitlines() == [
        f"Restored point 2 of 2023-11-14T22:13:22.000Z: 2 partitions with 146 bytes, in cluster {CLUSTER_ID}.",
        f"Start it with: barnabas serve --data {data} --override barnabas.backup.url={url}",
    ]
    assert_sound(data)
    assert [each["restore_of"] for each in rows(run("backup", "list", url, "--json"))] == [None, None, None, 2]


def test_all_nodes_of_serve_processes_are_restored_together(url, run, tmp_path):
    run("restore", url, "--read-only", "--processes", "2", "--data", tmp_path / "data")
    for node in ("node1", "node1001"):
        assert len(list((tmp_path / "data" / node).glob("orders-*"))) == 1
        assert_sound(tmp_path / "data" / node)


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        (["/a/folder"], 2, "expected a URL"),
        (["{url}/missing"], 1, "does not exist"),
        (["{url}/points"], 1, "there is no backup point"),
        (["{url}", "--fork", "{url}"], 2, "a place of its own"),
        (["{url}", "--fork", "{url}/inside"], 2, "a place of its own"),
        (["{url}", "--force", "--point", "0"], 1, "there is no point 0: the backup has 1 to 3"),
        (["{url}", "--at", "soon"], 2, "is not a time"),
        (["{url}", "--brokers", "1,x"], 2, "must be node ids"),
        (["{url}", "--force", "--brokers", "2,3"], 1, "but not 1"),
        (["{url}", "--override", "node.id=x"], 2, "the configuration cannot be used"),
    ],
)
def test_bad_input_is_named_and_nothing_is_written(url, run, tmp_path, words, code, text):
    assert text in run("restore", *(each.format(url=url) for each in words), "--data", tmp_path / "data", code=code)
    assert not (tmp_path / "data").exists()


def test_status_and_list(url, run):
    (status,) = rows(run("backup", "status", url, "--json"))
    expected = {"point": 3, "oldest_point": 1, "clean_stop": False, "partitions": 2, "restore_bytes": 219}
    assert status.items() >= expected.items()
    assert "size to restore  219 bytes" in run("backup", "status", url, "--table")
    listed = rows(run("backup", "list", url, "--until", f"@{START_MS + 2000}", "-n", "1", "--json"))
    assert [(each["point"], each["time"]) for each in listed] == [(2, "2023-11-14T22:13:22.000Z")]


def test_verify_fails_on_damage(url, run, tmp_path):
    assert rows(run("backup", "verify", url, "--json"))[0]["intact"]
    lost = min((tmp_path / "backup/data").iterdir())
    lost.unlink()
    assert run("backup", "verify", url, code=1) == f"barnabas: data/{lost.name} is missing from the backup\n"
