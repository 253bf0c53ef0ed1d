import pytest

from broker.environment.errors import StartupError
from broker.node.outdated_marker import refuse_if_outdated, store_outdated
from commands.installer import downgrade_checks
from protocol.extensions.files import OUTDATED_VOTER
from storage.checkpoints import LOCK
from storage.files import DiskFiles
from storage.journal.guard import FIRST_LINE, GuardedDirectory, JournalGuard, read_guard

FILES = DiskFiles()
ONE, OTHER = GuardedDirectory("one", "/data"), GuardedDirectory("other", '/it\'s a "disk"\nKöln')


def test_the_guard_stays_until_its_last_directory_is_replayed(tmp_path):
    guard = JournalGuard(FILES, str(tmp_path), ["barnabas"])
    for each in (ONE, OTHER, ONE):
        guard.add(each)
    assert read_guard(FILES, str(tmp_path)) == [OTHER, ONE]
    refuse_if_outdated(FILES, str(tmp_path))
    guard.remove(ONE.__eq__)
    assert read_guard(FILES, str(tmp_path)) == [OTHER]
    guard.remove(OTHER.__eq__)
    assert not list(tmp_path.iterdir())


def test_a_real_marker_is_neither_overwritten_nor_removed(tmp_path):
    store_outdated(FILES, str(tmp_path), "there are other voters")
    guard = JournalGuard(FILES, str(tmp_path), ["barnabas"])
    guard.add(ONE)
    guard.remove(lambda _: True)
    with pytest.raises(StartupError, match="there are other voters"):
        refuse_if_outdated(FILES, str(tmp_path))


def test_the_rollback_has_the_same_names():
    copies = downgrade_checks.GUARD_FILE, downgrade_checks.GUARD_TEXT, downgrade_checks.LOCK_FILE
    assert copies == (OUTDATED_VOTER, FIRST_LINE, LOCK)


@pytest.mark.parametrize(
    "line",
    [
        "log.dirs=/other, {0}",
        "metadata.log.dir : {0}",
        'KAFKA_LOG_DIRS="{0}"',
        "ExecStart=b serve --data {0} --durable",
    ],
)
@pytest.mark.parametrize("folder", ["", "node1001"])
def test_the_rollback_finds_the_guard_of_a_stopped_node(tmp_path, monkeypatch, line, folder):
    directory = tmp_path / folder
    directory.mkdir(exist_ok=True)
    (tmp_path / "server.properties").write_text(line.format(tmp_path))
    monkeypatch.setenv("BARNABAS_DIR", str(tmp_path))
    monkeypatch.setattr(downgrade_checks, "_reads_encrypted_backup", lambda: True)
    JournalGuard(FILES, str(directory), ["/releases/new/barnabas"]).add(ONE)
    downgrade_checks.check(tmp_path)
    monkeypatch.setattr(downgrade_checks, "_replays_journal", lambda: False)
    with pytest.raises(SystemExit, match=f"/releases/new/barnabas replay-journal {directory}"):
        downgrade_checks.check(tmp_path)
