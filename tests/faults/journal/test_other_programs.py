"""After a power failure, no program without a journal starts before the replay, and the replay works after each try."""

import shlex
import shutil
import subprocess

import pytest

from commands.installer import downgrade_checks
from protocol.extensions.files import JOURNAL_FOLDER, OUTDATED_VOTER
from storage.files import DiskFiles
from storage.journal.guard import GuardedDirectory, JournalGuard
from tests.faults.journal.real_nodes import (
    Writer,
    count_incomplete_segments,
    cut_power,
    nodes_on_images,
    read_all,
    wait_for_records,
)
from tests.support.kafka_commands import Commands
from tests.support.launcher import BARNABAS, ROOT
from tests.support.releases import build_checkout
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended

WITHOUT_JOURNAL = "70ab6ff41"
"""The commit of 0.10.0."""
PARTITIONS = 4


@pytest.fixture
def crashed(tmp_path):
    """A node whose segments lack acknowledged records, and those records."""
    with nodes_on_images(tmp_path) as (cluster, disks):
        [node] = cluster.brokers
        Commands(cluster.bootstrap).text(f"topic create orders -p {PARTITIONS}")
        writer = Writer(cluster.bootstrap)
        while not count_incomplete_segments(node.data):  # A checkpoint may have come just before the cut.
            if node.process is None:
                node.start()
            writer.write_until_journaled(node, "orders", PARTITIONS)
            cut_power(cluster, disks)
        yield node, writer


def run(*words):
    done = subprocess.run(list(map(str, words)), capture_output=True, text=True, timeout=DEADLINE_S)
    return done.returncode, done.stdout + done.stderr


def start_refused(node):
    node.spawn()
    assert node.process.wait(DEADLINE_S) != 0
    node.kill()
    return node.log_since_start()


def check_rollback(node, monkeypatch):
    monkeypatch.setattr(downgrade_checks, "_list_settings_files", lambda *_: [node.properties_file])
    monkeypatch.setattr(downgrade_checks, "_reads_encrypted_backup", lambda: True)
    monkeypatch.setattr(downgrade_checks, "_replays_journal", lambda: False)
    downgrade_checks.check(node.data)


def test_going_back_takes_the_command_that_the_refusals_name(crashed, monkeypatch):
    node, writer = crashed
    code, said = run(*BARNABAS, "fsck", node.data)
    assert code == 0 and "the next start replays this journal" in said
    code, said = run(*BARNABAS, "dump-log", *node.data.glob("orders-*"))
    assert code == 1 and "still in the journal" in said
    with pytest.raises(SystemExit, match="has not stopped cleanly") as refusal:
        check_rollback(node, monkeypatch)
    node.checkout = build_checkout(WITHOUT_JOURNAL)
    log = start_refused(node)
    [command] = [line.strip() for line in str(refusal.value).splitlines() if " replay-journal " in line]
    assert command in log and "Do not delete this file" in log

    assert run(*shlex.split(command))[0] == 0
    check_rollback(node, monkeypatch)
    node.start()
    wait_for_records(node.bootstrap, "orders", PARTITIONS, writer.acknowledged)
    assert "records-may-be-lost" not in str(Commands(node.bootstrap).run("doctor"))


def test_apache_kafka_starts_only_after_a_clean_stop(crashed, monkeypatch):
    node, writer = crashed
    node.is_kafka = True
    assert JOURNAL_FOLDER in start_refused(node)
    node.is_kafka = False
    node.start()
    writer.write_until_journaled(node, "orders", PARTITIONS)
    check_rollback(node, monkeypatch)  # A running node is restarted, and so stops cleanly.
    assert run(*BARNABAS, "replay-journal", node.data)[0] == 2
    node.stop()
    node.is_kafka = True
    node.start()
    wait_for_records(node.bootstrap, "orders", PARTITIONS, writer.acknowledged)


def test_records_that_the_older_release_has_written_since_stay_unchanged(crashed):
    node, _ = crashed
    (node.data / OUTDATED_VOTER).unlink()  # Against the advice.
    node.checkout = build_checkout(WITHOUT_JOURNAL)
    node.start()
    newer = Writer(node.bootstrap)
    for number in range(40):
        newer.send("orders", number % PARTITIONS, b"newer")
    assert newer.flush() == 0
    newer.close()
    before = read_all(node.bootstrap, "orders", PARTITIONS)
    node.kill()
    node.checkout = ROOT
    node.start()
    wait_for_records(node.bootstrap, "orders", PARTITIONS, before)
    assert read_all(node.bootstrap, "orders", PARTITIONS) == before
    assert "journal-damaged" in str(Commands(node.bootstrap).run("doctor"))


def test_a_lost_directory_is_given_up_only_on_request(crashed, tmp_path):
    node, _ = crashed
    copy = tmp_path / "copy"
    shutil.copytree(node.data, copy)
    JournalGuard(DiskFiles(), str(copy), ["barnabas"]).add(GuardedDirectory("lost-id", str(tmp_path / "lost")))
    code, said = run(*BARNABAS, "replay-journal", copy)
    assert code == 1 and "--give-up" in said
    assert (copy / OUTDATED_VOTER).exists() and not (copy / JOURNAL_FOLDER).exists()
    assert count_incomplete_segments(node.data), "the guard of a copy names the original, which must stay as it is"
    assert run(*BARNABAS, "replay-journal", copy, "--give-up")[0] == 2
    assert run(*BARNABAS, "replay-journal", copy, "--give-up", "--yes")[0] == 0
    assert not (copy / OUTDATED_VOTER).exists()
