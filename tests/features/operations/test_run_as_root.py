"""Commands that root runs leave files that the service's user can use."""

import os
import tempfile
from pathlib import Path

import pytest

from commands import directory_owner
from commands.fsck.repair import RepairOptions, repair
from commands.main import main
from common.exits import OK, UNUSABLE
from storage.files import DiskFiles
from tests.features.cluster.documented_site import CLUSTER_ID, run
from tests.support.needs import needs
from tests.support.node import running_node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended
SERVICE = (4321, 4322)


@pytest.fixture
def folder(tmp_path):
    needs(os.geteuid() == 0, "needs root")

    def create(name):
        (tmp_path / name).mkdir()
        os.chown(tmp_path / name, *SERVICE)
        return tmp_path / name

    return create


def owners(directory):
    return {(each.stat().st_uid, each.stat().st_gid) for each in directory.rglob("*")}


def test_format_gives_new_folders_the_owner_of_their_parent(tmp_path, folder):
    data = folder("service")
    file = tmp_path / "server.properties"
    file.write_text(
        f"node.id=1\nprocess.roles=controller\nlog.dirs={data}/new/logs\nlisteners=CONTROLLER://127.0.0.1:1\n"
        "controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@127.0.0.1:1\n"
    )
    run("format", "-t", CLUSTER_ID, "-c", str(file))
    assert owners(data) == {SERVICE}


def test_a_backup_and_its_restore_keep_the_owners_of_store_and_data(tmp_path, folder):
    store = folder("store")
    data = folder("restored")
    with running_node(tmp_path, {"barnabas.backup.url": store.as_uri()}) as node:
        run("produce", "orders", "one", "-b", node.bootstrap)
        wait_until(lambda: '"ok"' in run("backup", "status", "--json", "-b", node.bootstrap, check=False))
    objects = set(store.rglob("*"))
    run("restore", store.as_uri(), "--force", "--data", str(data))
    assert set(store.rglob("*")) - objects, "the restore has taken the store over"
    assert owners(data) == owners(store) == {SERVICE}
    run("restore", store.as_uri(), "--read-only", "--data", str(tmp_path / "copy"))
    assert {each.stat().st_mode & 0o007 for each in (tmp_path / "copy", data / "__cluster_metadata-0")} == {0}


def test_root_restores_into_the_home_of_a_user_who_cannot_read_the_backup(tmp_path, capsys, monkeypatch):
    needs(os.geteuid() == 0, "needs root")
    monkeypatch.setattr(directory_owner, "_PROGRAM", ())  # The clone may be in root's home.
    with tempfile.TemporaryDirectory(dir="/tmp") as home:  # Only root can enter tmp_path.
        store = Path(home, "mount/backup")
        store.mkdir(parents=True)
        with running_node(tmp_path, {"barnabas.backup.url": store.as_uri()}) as node:
            run("produce", "orders", "first-order", "-b", node.bootstrap)
            wait_until(lambda: '"ok"' in run("backup", "status", "--json", "-b", node.bootstrap, check=False))
            node.stop()

        def restore(copy):
            assert main(["restore", store.as_uri(), "--read-only", "--data", str(copy)]) == OK
            assert b"first-order" in min(copy.glob("orders-0/*.log")).read_bytes()
            return capsys.readouterr().err

        restore(tmp_path / "copy")  # Root imports the modules.
        os.chown(home, *SERVICE)
        for each in (store.parent, *store.parent.rglob("*")):
            each.chmod(0o755)
        assert "as root" not in restore(Path(home, "copy"))
        for closed in (store / "data", store / "points", store.parent):
            closed.chmod(0o700)
            copy = Path(home, f"without-{closed.name}")
            assert "this runs as root" in restore(copy)
            assert owners(copy) == {SERVICE}
        monkeypatch.setenv("SUDO_UID", str(SERVICE[0]))
        assert "as root" not in restore(Path(home, "with-sudo"))


@pytest.mark.parametrize("link", [os.link, os.symlink])
def test_the_target_of_a_link_keeps_its_owner(tmp_path, folder, link):
    data = folder("service")
    target = tmp_path / "of-root"
    target.touch()
    link(target, data / "file")
    DiskFiles().open(str(data / "file"), create=True).close()
    with pytest.raises(FileExistsError):
        DiskFiles().open(str(data / "file"), exclusive=True)
    assert target.stat().st_uid == 0


@pytest.mark.parametrize(("mode", "message"), [(0o755, "Permission denied"), (0o700, "root does not follow")])
def test_a_repair_writes_through_no_link(mode, message, capsys, monkeypatch):
    needs(os.geteuid() == 0, "needs root")
    monkeypatch.setattr(directory_owner, "_PROGRAM", ())  # The clone may be in root's home.
    with tempfile.TemporaryDirectory(dir="/tmp") as parent:  # Only root can enter tmp_path.
        os.chmod(parent, mode)
        data, target = Path(parent, "data"), Path(parent, "of-root")
        (data / "orders-0").mkdir(parents=True)
        os.chown(data, *SERVICE)
        (data / ".lock").symlink_to(target)
        assert repair([str(data)], RepairOptions()) == UNUSABLE
        assert message in capsys.readouterr().err
        assert not target.exists() and os.geteuid() == 0


@pytest.mark.parametrize(
    ("parent_mode", "mode", "user"), [(0o755, 0o700, SERVICE[0]), (0o700, 0o700, 0), (0o755, 0o500, 0)]
)
def test_the_owners_access_is_found_on_an_old_linux(parent_mode, mode, user, monkeypatch):
    needs(os.geteuid() == 0, "needs root")
    monkeypatch.setattr(directory_owner, "_PROGRAM", ())  # The clone may be in root's home.
    monkeypatch.setattr(os, "access", lambda *_, **__: True)  # Without faccessat2, it answers for root.
    with tempfile.TemporaryDirectory(dir="/tmp") as parent:  # Only root can enter tmp_path.
        os.chmod(parent, parent_mode)
        data = Path(parent, "data")
        data.mkdir(mode)
        os.chown(data, *SERVICE)
        with directory_owner.act_as_owner([str(data)]):
            assert os.geteuid() == user
        assert list(data.iterdir()) == []
