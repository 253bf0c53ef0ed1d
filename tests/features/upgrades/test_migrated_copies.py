"""The copies that a release's `migrate topics` has left are read whole, and the unfinished one can be finished."""

import pytest

from admin.migration import activity
from tests.features.migrate.applications import read_commits, read_details
from tests.features.operations.test_audit import read_loaded
from tests.features.upgrades.migrated_copies import FINISHED, PROPERTIES, SIDES, UNFINISHED, find_archive
from tests.support.archives import unpack
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import produce
from tests.support.node import BarnabasNode

pytestmark = pytest.mark.extended

RELEASE_0_9, RELEASE_0_10 = "3a20248", "70ab6ff"


@pytest.fixture(params=[RELEASE_0_9, RELEASE_0_10])
def nodes(request, tmp_path):
    unpack(find_archive(request.param), tmp_path)
    found = [BarnabasNode(tmp_path / side, PROPERTIES) for side in SIDES]
    try:
        for node in found:
            node.check_files()
        yield [node.start() for node in found]
    finally:
        for node in found:
            node.kill()


def test_the_finished_copy_has_its_records_and_groups(nodes):
    source, destination = nodes
    *copied, added = read_details(destination.bootstrap, FINISHED)
    assert len(copied) == 40 and copied == read_details(source.bootstrap, FINISHED)
    assert added[4] == b"after the finish"
    assert read_commits(destination.bootstrap, "cache", FINISHED) == [(7, "note", None)]
    assert any(b"groupDetails" in each.read_bytes() for each in destination.data.glob("__consumer_offsets-*/*.log"))
    assert read_commits(destination.bootstrap, "members", FINISHED)[0][0] == 1
    produce(destination.bootstrap, FINISHED, [b"now"])


@pytest.mark.parametrize("nodes", [RELEASE_0_9], indirect=True)
def test_runs_leave_the_finished_copy_alone_and_the_check_cannot_tell(nodes, monkeypatch):
    monkeypatch.setattr(activity, "QUIET_S", 0.0)
    source, destination = nodes
    commands, before = Commands(destination.bootstrap), read_details(destination.bootstrap, FINISHED)
    for step, state in (("", "read-only"), ("--again", "read-only"), ("--finish", "writable")):
        rows = commands.rows(f"migrate topics * --from {source.bootstrap} {step}")
        assert {each["topic"]: each["state"] for each in rows} == {FINISHED: "left alone", UNFINISHED: state}
    assert "cannot tell" in commands.refusal(f"migrate topics {FINISHED} --from {source.bootstrap} --check")
    assert commands.rows(f"migrate topics {UNFINISHED} --from {source.bootstrap} --check")[0]["state"] == "equal"
    assert read_details(destination.bootstrap, FINISHED) == before
    produce(destination.bootstrap, FINISHED, [b"now"])


@pytest.mark.parametrize("nodes", [RELEASE_0_10], indirect=True)
def test_the_stored_finish_the_protection_and_the_audit_history_are_kept(nodes):
    source, destination = nodes
    commands = Commands(destination.bootstrap)
    assert commands.rows(f"migrate topics {FINISHED} --from {source.bootstrap} --check")[0]["state"] == "equal"
    assert "is protected" in commands.refusal(f"topic delete {FINISHED} --yes")
    history = read_loaded(commands)
    assert history.code == 0 and "barnabas.protected" in history.out
    commands.text(f"topic unprotect {FINISHED}")
    commands.text(f"topic delete {FINISHED} --yes")
    assert "--again" in commands.refusal(f"migrate topics {FINISHED} --from {source.bootstrap}")


def test_the_unfinished_copy_is_read_only_until_it_is_finished(nodes, monkeypatch):
    monkeypatch.setattr(activity, "QUIET_S", 0.0)
    source, destination = nodes
    commands, records = Commands(destination.bootstrap), read_details(source.bootstrap, UNFINISHED, 2)
    copied = read_details(destination.bootstrap, UNFINISHED, 2)
    assert len(copied) == 40 and copied == [each for each in records if each[4].startswith(b"copied")]
    assert "an unfinished copy" in commands.refusal(f"produce {UNFINISHED} early")
    commands.text(f"migrate topics {UNFINISHED} --finish --from {source.bootstrap}")
    assert len(records) == 80 and read_details(destination.bootstrap, UNFINISHED, 2) == records
    assert read_commits(destination.bootstrap, "billing", UNFINISHED, 2) == [(3, "note", None), (5, "note", None)]
    produce(destination.bootstrap, UNFINISHED, [b"now"])
