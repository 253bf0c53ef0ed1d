"""The copies that 0.9.0's `migrate topics` has left are read whole, and the unfinished one can be finished."""

import pytest

from admin.migration import activity
from tests.features.migrate.applications import read_commits, read_details
from tests.features.upgrades.migrated_copies import ARCHIVE, FINISHED, PROPERTIES, SIDES, UNFINISHED
from tests.support.archives import unpack
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import produce
from tests.support.node import BarnabasNode

pytestmark = pytest.mark.extended


@pytest.fixture
def nodes(tmp_path):
    unpack(ARCHIVE, tmp_path)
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
