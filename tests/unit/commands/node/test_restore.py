"""`barnabas restore` and `barnabas backup` on a backup in a folder."""

from __future__ import annotations

import json
import time

import pytest

from commands.main import main
from config.authorizer import STANDARD
from storage.backup.points import BrokerSettings
from tests.support.files_check import assert_sound
from tests.support.node import running_node
from tests.unit.restore.backups import CLUSTER_ID, START_MS, BackupBuilder, contents


@pytest.fixture
def url(tmp_path):
    backup = BackupBuilder()
    backup.topic("orders", 2)
    for _ in range(3):
        backup.append("orders", [b"value"])
        backup.point()
    return saved(backup, tmp_path)


def saved(backup, tmp_path):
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


@pytest.mark.parametrize(
    ("options", "ending", "note"),
    [
        ("--topics orders", " --port 9192 --insecure-ignore authorizer", "all users of this machine"),
        ("--force", " --insecure-ignore authorizer --override barnabas.backup.url=URL", "all users of this machine"),
        (f"--read-only --override authorizer.class.name={STANDARD}", " --port 9192", "Restored"),
        ("--read-only --override listeners=PLAINTEXT://host1.example:9092", "", "until it has an authorizer"),
    ],
)
def test_the_printed_command_ignores_acls_only_on_loopback(run, tmp_path, options, ending, note):
    backup = BackupBuilder()
    backup.topic("orders")
    backup.add_acl("orders")
    backup.point()
    url = saved(backup, tmp_path)
    *_, last_note, command = run("restore", url, "--data", tmp_path / "data", *options.split()).splitlines()
    assert command.endswith(f"barnabas serve --data {tmp_path}/data{ending.replace('URL', url)}")
    assert note in last_note


@pytest.mark.parametrize(
    ("options", "variables", "warns"),
    [
        ("", {}, False),
        ("", {"KAFKA_METRICS_HOST": "127.0.0.1"}, False),
        ("", {"KAFKA_NUM_PARTITIONS": "3"}, False),
        ("--override log.flush.interval.ms=1000", {}, False),
        ("--config server.properties", {}, False),
        ("--override log.flush.interval.messages=1000", {}, True),
    ],
)
def test_a_node_that_syncs_by_default_gets_no_warning_of_unsynced_writes(
    tmp_path, capsys, monkeypatch, options, variables, warns
):
    backup = BackupBuilder()
    backup.point(settings=(BrokerSettings(1, {"log.flush.interval.messages": "1"}),))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "server.properties").write_text(
        "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"
        "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\ncontroller.quorum.voters=1@127.0.0.1:9093\n"
    )
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert main(["restore", saved(backup, tmp_path), "--read-only", "--data", "data", *options.split()]) == 0
    output = capsys.readouterr()
    assert ("It needs: log.flush.interval.messages=1" in output.err) == warns
    assert "log.flush.interval.messages" not in output.out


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
        (["{url}", "--fork", "{url}"], 2, "its own backup location"),
        (["{url}", "--fork", "{url}/inside"], 2, "its own backup location"),
        (["{url}", "--force", "--point", "0"], 1, "there is no point 0: the backup has 1 to 3"),
        (["{url}", "--at", "soon"], 2, "is not a time"),
        (["{url}", "--topics", "orders", "--force"], 2, "--topics makes a read-only copy"),
        (["{url}", "--topics", "x*"], 1, "No topic matches x*"),
        (["{url}", "--topics", ""], 2, "must be names or patterns"),
        (["{url}", "--brokers", "1,x"], 2, "list of node ids"),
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


def test_a_damaged_point_hides_no_other_points(url, run, tmp_path, capsys):
    (tmp_path / "backup/points/000000000002").write_bytes(b"")
    assert main(["backup", "list", url, "--json"]) == 1
    output = capsys.readouterr()
    assert [each["point"] for each in rows(output.out)] == [1, 3] and "points/000000000002 is damaged" in output.err
    (last,) = rows(run("backup", "list", url, "--until", "0s", "-n", "1", "--json"))
    assert last["point"] == 3
    text = run("restore", url, "--read-only", "--at", f"@{START_MS + 2500}", "--data", tmp_path / "data", code=1)
    assert "point 1 is the last readable one before that time" in text


def test_status_shows_the_newest_point_although_the_oldest_is_damaged(tmp_path, capsys):
    backup = BackupBuilder()
    backup.point()
    backup.point(is_full=True)
    url = saved(backup, tmp_path)
    (tmp_path / "backup/points/000000000001").unlink()
    assert main(["backup", "status", url, "--json"]) == 1
    output = capsys.readouterr()
    assert rows(output.out)[0].items() >= {"point": 2, "oldest_time": None}.items() and "is missing" in output.err


def test_verify_fails_on_damage(url, run, tmp_path):
    assert rows(run("backup", "verify", url, "--json"))[0]["intact"]
    lost = min((tmp_path / "backup/data").iterdir())
    lost.unlink()
    assert run("backup", "verify", url, code=1) == f"barnabas: data/{lost.name} is missing from the backup\n"


@pytest.mark.extended
def test_lost_offsets_are_listed_as_text_and_as_json(url, run, tmp_path):
    lost = max((tmp_path / "backup/data").iterdir())
    lost.unlink()
    reason = f"data/{lost.name} is missing from the backup"
    assert "--skip-damage" in run("restore", url, "--read-only", "--data", tmp_path / "one", code=1)
    text = run("restore", url, "--read-only", "--skip-damage", "--data", tmp_path / "one")
    assert text.splitlines()[1] == f"Lost offsets 2 to 2 of orders-0: {reason}."
    (result,) = rows(run("restore", url, "--read-only", "--skip-damage", "--json", "--data", tmp_path / "two"))
    offsets = {"first_offset": 2, "last_offset": 2}
    assert result["lost"] == [{"topic": "orders", "partition": 0, **offsets, "aborted": False, "reason": reason}]
    assert_sound(tmp_path / "two")
    with running_node(tmp_path, {"log.dirs": str(tmp_path / "two")}) as node:
        assert run("consume", "orders", "-e", "-f", "%o,", "-b", node.bootstrap) == "0,1,", "it reaches the end"


@pytest.mark.extended
def test_a_deleted_topic_is_found_in_the_list_and_copied_alone(run, tmp_path):
    backup = BackupBuilder()
    for name in ("orders", "order-events", "debug"):
        backup.topic(name)
        backup.append(name, [name.encode()])
        backup.point()
    backup.delete_topic("orders")
    backup.point()
    backup.point()
    backup.store.delete([backup.partitions["debug", 0].ranges[0].key])  # A download of it would fail.
    url, data = saved(backup, tmp_path), tmp_path / "data"
    assert [each["deleted_topics"] for each in rows(run("backup", "list", url, "--json"))] == [
        [],
        [],
        [],
        ["orders"],
        [],
    ]
    assert rows(run("backup", "list", url, "-n", "2", "--json"))[0]["deleted_topics"] == ["orders"]
    assert "at point 5: There is no topic orders" in run("restore", url, "--topics", "orders", "--data", data, code=1)
    run("restore", url, "--topics", "order*", "--point", "3", "--data", data)
    assert sorted(each.name for each in data.glob("[!_]*-0")) == ["order-events-0", "orders-0"]
    assert_sound(data)
    with running_node(tmp_path) as node:
        assert [each["topic"] for each in rows(run("topic", "list", "--json", "-b", node.bootstrap))] == [
            "order-events",
            "orders",
        ]
        assert run("consume", "orders", "-e", "-f", "%v", "-b", node.bootstrap) == "orders"


def test_a_time_without_a_zone_says_how_it_was_read(url, capsys, tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "CET-1")
        time.tzset()
        code = main(["restore", url, "--read-only", "--at", "2023-11-14T23:13:22", "--data", str(tmp_path / "data")])
    time.tzset()
    output = capsys.readouterr()
    assert code == 0 and output.out.startswith("Restored point 2 ")
    assert output.err == "barnabas: --at uses this machine's time zone, CET (UTC+0100): 2023-11-14T22:13:22.000Z\n"
