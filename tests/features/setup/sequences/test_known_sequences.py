"""Sequences that have failed, or that the random steps do not reach. A change of the steps gives a seed another run."""

import json
import shutil
from pathlib import Path

import pytest

from commands.setup import cluster_key
from config.backup_secret import SECRET_KEY, SECRET_VARIABLE
from protocol.extensions.files import BACKUP_MOVED
from tests.features.setup.sequences import steps
from tests.features.setup.sequences.checks import NOTIFY, URL, check_cluster, read_shared_settings
from tests.features.setup.sequences.owner import Owner
from tests.features.setup.sequences.simulated_machines import SimulatedMachines
from tests.support.encrypted_backups import SECRET_TEXT


@pytest.fixture
def owner(tmp_path, monkeypatch):
    """Has two nodes with a plain backup."""
    owner = Owner(SimulatedMachines(tmp_path, monkeypatch), tmp_path, 1, interruption_rate=0)
    steps.found(owner, "--backup", owner.create_store())
    steps.add_machine(owner, owner.saved_keys[-1])
    check_cluster(owner)
    return owner


def test_a_key_that_is_copied_over_a_nodes_own(owner):
    steps.encrypt(owner)
    owner.pass_keys_on(over_own=True)
    check_cluster(owner)


def test_the_newest_key_restores_after_a_restore_of_an_earlier_backup(owner):
    [url] = owner.backups
    steps.move_backup(owner)
    owner.pass_keys_on(over_own=False)
    steps.restore(owner, steps.lose_cluster(owner, loss_rate=1), url, "--backup", url)
    steps.restore_newest(owner)


def test_a_second_disk(owner):
    steps.add_disk(owner)
    check_cluster(owner)


@pytest.mark.parametrize("is_unregistered", [True, False])
@pytest.mark.parametrize("is_new", [True, False])
def test_only_the_retired_machine_is_cordoned_under_its_number(owner, is_new, is_unregistered):
    steps.reuse_number(owner, is_new=is_new, is_unregistered=is_unregistered)


@pytest.mark.parametrize("is_new", [True, False])
def test_only_the_retired_disk_is_cordoned_at_its_path(owner, is_new):
    steps.reuse_path(owner, is_new=is_new)


def edit(file, old, new):
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def append(file, line):
    file.write_text(f"{file.read_text()}{line}\n")


def refuse(owner, host, *words, **how):
    before = host.read_files()
    code, output = owner.run_once(host, *words, **how)
    assert code == 1 and host.read_files() == before
    return output


def as_released(host):
    """Leaves the host's key as 0.6.0 writes it."""
    (host.folder / ".applied.key").unlink()
    fields = json.loads(host.key.read_text()) | {"settings_revision": 1}
    del fields["revisions"]
    host.key.write_text(json.dumps(fields))


@pytest.mark.parametrize("is_old_store_gone", [False, True])
def test_one_join_mends_a_released_node_with_the_new_secret_and_the_old_url(owner, is_old_store_gone):
    first, second = owner.nodes
    [url] = owner.backups
    steps.move_backup(owner, "--encrypt-backup", host=first)
    shutil.copy(first.key, second.key)
    shutil.copy(first.folder / "node.env", second.folder)
    as_released(second)
    owner.run(second, "service", "restart")
    if is_old_store_gone:
        shutil.rmtree(url.removeprefix("file://"))
    owner.join(second)
    owner.keys_to_pass_on.clear()
    check_cluster(owner)


@pytest.mark.parametrize("change", [steps.change_receiver, steps.change_credentials, steps.encrypt, steps.move_backup])
def test_the_first_change_after_an_upgrade_is_copied_over_the_own_key(owner, change):
    for host in owner.nodes:
        as_released(host)
    change(owner)
    owner.pass_keys_on(over_own=True)
    check_cluster(owner)


def test_a_released_node_takes_an_overwritten_keys_ca_only_on_request(owner):
    first, second = owner.nodes
    as_released(second)
    owner.run(first, "replace-key")
    shutil.copy(first.key, second.key)
    assert "replace-key --key" in refuse(owner, second, "init", *second.place)
    owner.run(second, "replace-key", "--key", second.key)
    check_cluster(owner)


def test_a_marker_that_an_older_release_has_left_in_the_current_store_goes(owner):
    [url] = owner.backups
    Path(url.removeprefix("file://"), BACKUP_MOVED).write_text(owner.create_store())
    steps.init(owner, owner.choose_host())
    steps.restore_newest(owner)


@pytest.mark.parametrize("move", [steps.move_backup, steps.encrypt])
def test_the_key_of_an_abandoned_backup_names_the_restored_one(owner, move):
    [url] = owner.backups
    move(owner)
    abandoned = owner.backups[check_cluster(owner)]
    steps.restore(owner, steps.lose_cluster(owner, loss_rate=1), url, "--backup", url)
    host = steps.lose_cluster(owner, loss_rate=1)
    options = ("--restore", "--yes", "--key", owner.write_file(abandoned))
    assert f"has moved to {url}" in refuse(owner, host, "init", *host.place, *options)


def test_an_old_machine_joins_after_a_restore_from_before_encryption_and_a_new_ca(owner):
    first, second = owner.nodes
    [url] = owner.backups
    steps.encrypt(owner)
    check_cluster(owner)
    steps.replace_key(owner)
    steps.lose_cluster(owner, loss_rate=0)
    owner.move_away(first.folder)
    owner.nodes = {first: 1}
    steps.restore(owner, first, url, "--backup", url)
    steps.add_machine(owner, first.key.read_bytes())
    assert second in owner.nodes and check_cluster(owner) == url


def test_the_backup_does_not_return_to_a_store_that_would_fence_it(owner):
    [url] = owner.backups
    steps.move_backup(owner)
    steps.restore_newest(owner)
    assert not steps.move_backup(owner, url=url, may_refuse="another history")


def test_a_cluster_that_is_lost_during_a_move_is_restored_from_the_previous_backup(owner):
    [url] = owner.backups
    steps.encrypt(owner)
    host = steps.lose_cluster(owner, loss_rate=1)
    options = ("--restore", "--yes", "--key", owner.write_file(owner.saved_keys[-1]))
    assert "give the previous key" in refuse(owner, host, "init", *host.place, *options)
    steps.restore(owner, host, url, "--backup", url)
    assert owner.machines.read_last_value(host) == owner.last_value


def test_the_later_move_wins_even_if_its_hosts_clock_is_behind(owner, monkeypatch):
    first, second = owner.nodes
    steps.move_backup(owner, host=first)
    monkeypatch.setattr(cluster_key, "now_ms", lambda: 0)
    steps.move_backup(owner, host=second)
    check_cluster(owner)


def test_an_edited_url_becomes_that_of_the_key(owner):
    [old] = owner.backups
    host, owner.wanted[URL] = owner.choose_host(), owner.create_store()
    edit(host.file, old, owner.wanted[URL])
    steps.init(owner, host)
    steps.restore_newest(owner)


def test_an_edited_receiver_outlasts_other_changes(owner):
    first, second = owner.nodes
    steps.init(owner, first, "--notify", "shared")
    owner.pass_keys_on()
    edit(second.folder / "watch.env", "=shared", "=mine")
    steps.encrypt(owner)
    owner.pass_keys_on(over_own=True)
    assert f"{NOTIFY}=mine" in (second.folder / "watch.env").read_text()


@pytest.mark.parametrize("place", ["environment", "node.env", "server.properties", "settings"])
def test_a_given_secret_is_refused_until_it_is_used(owner, place):
    host, variables, options = owner.choose_host(), {}, []
    if place == "environment":
        variables[SECRET_VARIABLE] = SECRET_TEXT
    elif place == "settings":
        options = ["--settings", owner.write_file(f"node.id=7\n{SECRET_KEY}={SECRET_TEXT}".encode())]
    else:
        append(host.folder / place, f"{SECRET_VARIABLE if place == 'node.env' else SECRET_KEY}={SECRET_TEXT}")
    for words in (["init"], ["init", "--backup", owner.create_store()], ["join", owner.nodes[host]]):
        output = refuse(owner, host, *words, *host.place, *options, variables=variables)
        assert "would NOT be encrypted" in output and SECRET_TEXT not in output
    steps.move_backup(owner, "--encrypt-backup", *options, host=host, variables=variables)
    owner.wanted[SECRET_VARIABLE] = SECRET_TEXT
    check_cluster(owner)


def test_a_plain_backup_does_not_stand_in_for_the_keys_encrypted_one(owner):
    [url] = owner.backups
    steps.encrypt(owner)
    key = owner.write_file(owner.backups[check_cluster(owner)])
    host = steps.lose_cluster(owner, loss_rate=1)
    assert "does not fit" in refuse(owner, host, "init", *host.place, "--restore", "-y", "--key", key, "--backup", url)


@pytest.mark.parametrize("changes_max", range(1, 11))
def test_no_node_has_a_secret_before_the_owner_is_told_to_save_it(owner, changes_max):
    host = owner.choose_host()
    words = ("init", *host.place, "--backup", owner.create_store(), "--encrypt-backup")
    owner.run_once(host, *words, changes_max=changes_max)
    secret = read_shared_settings(host)[SECRET_VARIABLE]
    assert secret is None or secret.encode() in owner.saved_keys[-1]
    _, output = owner.run_once(host, *words)
    assert "earlier copies cannot restore" in output and "stays readable" in output
    assert "Save" not in owner.run_once(host, *words)[1]


def test_a_new_disk_does_not_take_the_place_of_the_metadata(owner):
    _, host = owner.nodes
    edit(host.file, "log.dirs=", f"log.dirs={owner.folder}/new,")
    assert "must stay the first" in refuse(owner, host, "join", 2, *host.place, "--yes")


def test_another_place_for_a_lost_disk_keeps_the_other_disks(owner):
    _, host = owner.nodes
    edit(host.file, "/data\n", f"/data,{owner.folder}/second\n")
    owner.join(host)
    owner.machines.kill(host)
    owner.move_away(host.folder / "data")
    owner.join(host, "--data", owner.folder / "new")
    assert owner.machines.list_directories(host, 2) == {f"{owner.folder}/new", f"{owner.folder}/second"}


def test_a_machine_joins_while_the_new_backup_is_still_empty(owner):
    steps.move_backup(owner)
    steps.add_machine(owner, owner.saved_keys[-1])
    check_cluster(owner)


def test_an_old_key_does_not_bring_back_a_store_that_could_not_be_marked(owner):
    first, second = owner.nodes
    [old_key] = owner.backups.values()
    steps.leave_unreachable_store(owner)
    steps.move_backup(owner, host=first)
    owner.bring_key(second, old_key, over_own=True)
    steps.init(owner, second)
    check_cluster(owner)
