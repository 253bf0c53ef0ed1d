"""The actions of an owner. An action that does not apply to the present cluster does nothing.

A change reaches the other nodes only with the next `check_cluster`, so further actions meet nodes that disagree.
"""

import json
from pathlib import Path

from config.backup_secret import SECRET_KEY, SECRET_VARIABLE
from tests.features.setup.sequences.checks import (
    CREDENTIAL,
    IS_ENCRYPTED,
    NOTIFY,
    URL,
    check_cluster,
    check_cordon,
    check_repetition,
    read_shared_settings,
)


def found(owner, *options):
    host = owner.machines.hosts[0]
    owner.nodes[host] = 1
    owner.run(host, "init", *host.place, *options)


def init(owner, host, *options, variables=None, may_refuse=None):
    words = ("init", *host.place, *options)
    has_succeeded = owner.run(host, *words, variables=variables, may_refuse=may_refuse)
    if has_succeeded and owner.chance(0.3):
        check_repetition(owner, host, *words, variables=variables)
    return has_succeeded


def choose_any_key(owner):
    return owner.random.choice([*owner.saved_keys, *(each.key.read_bytes() for each in owner.nodes)])


def add_machine(owner, key=None):
    """After a restore, the machine may still have its files and its data."""
    for host in [each for each in owner.machines.hosts if each not in owner.nodes][:1]:
        source = owner.choose_host()
        if key is None and owner.chance(0.5):
            owner.keys_to_pass_on.append(source)  # Only a current key has the receivers.
            key = choose_any_key(owner)
        options = owner.bring_key(host, key or source.key.read_bytes())
        if (host.folder / "data").exists() and host.settings["node.id"] != str(len(owner.nodes) + 1):
            owner.move_away(host.folder / "data")
        owner.nodes[host] = len(owner.nodes) + 1
        owner.join(host, *options)


def grow(owner):
    if not owner.is_grown:
        add_machine(owner)
        add_machine(owner)
        owner.run(next(iter(owner.nodes)), "cluster", "grow")
        owner.is_grown = True


def forget_backup(owner):
    for name in (URL, SECRET_VARIABLE, IS_ENCRYPTED, CREDENTIAL):
        owner.wanted.pop(name, None)


def move_backup(owner, *options, url=None, host=None, **how):
    host, url = host or owner.choose_host(), url or owner.create_store()
    is_encrypted = "--encrypt-backup" in options or read_shared_settings(host)[IS_ENCRYPTED]
    if has_moved := init(owner, host, "--backup", url, *options, **how):
        forget_backup(owner)
        owner.wanted |= {URL: url, IS_ENCRYPTED: is_encrypted}
    return has_moved


def encrypt(owner):
    move_backup(owner, "--encrypt-backup")


def move_back(owner):
    if owner.backups:
        move_backup(owner, url=owner.random.choice(list(owner.backups)), may_refuse="does not fit|another history")


def leave_unreachable_store(owner):
    if url := check_cluster(owner):
        store = Path(url.removeprefix("file://"))
        store.rename(owner.folder / "unmounted")
        move_backup(owner)
        owner.pass_keys_on()
        (owner.folder / "unmounted").rename(store)


def give_secret(owner):
    secret = owner.random.randbytes(32).hex()
    options, variables = owner.random.choice(
        [
            ([], {SECRET_VARIABLE: secret}),
            ([], {f"KAFKA_{SECRET_VARIABLE}": secret}),
            (["--settings", owner.write_file(f"{SECRET_KEY}={secret}".encode())], {}),
            (["--backup-credentials", owner.write_file(f"{CREDENTIAL}=a\n{SECRET_VARIABLE}={secret}".encode())], {}),
        ]
    )
    options += owner.random.choice([[], ["--encrypt-backup"]])
    if move_backup(owner, *options, variables=variables, may_refuse=f"{SECRET_KEY}|{SECRET_VARIABLE}"):
        owner.wanted |= {SECRET_VARIABLE: secret, IS_ENCRYPTED: True}


def abandon_move(owner):
    """The owner interrupts a move, and later runs another command instead of repeating it."""
    check_cluster(owner)
    host = owner.choose_host()
    options = ["--backup", owner.create_store(), "--yes", *owner.random.choice([[], ["--encrypt-backup"]])]
    owner.run_once(host, "init", *host.place, *options, changes_max=owner.random.randint(1, 8))
    if owner.chance(0.5):
        owner.run(host, "service", "restart")
    owner.random.choice([lambda: owner.join(host), lambda: init(owner, host)])()
    forget_backup(owner)


def change_credentials(owner):
    if check_cluster(owner):
        owner.wanted[CREDENTIAL] = login = owner.name("login")
        init(owner, owner.choose_host(), "--backup-credentials", owner.write_file(f"{CREDENTIAL}={login}".encode()))


def change_receiver(owner):
    host = owner.choose_host()
    owner.wanted[NOTIFY] = command = owner.name("true ")
    if owner.chance(0.5):
        init(owner, host, "--notify", command)
    else:
        owner.join(host, "--notify", command)


def replace_key(owner):
    first, *others = owner.random.sample(list(owner.nodes), len(owner.nodes))
    owner.run(first, "replace-key")
    for host in others:
        owner.run(host, "replace-key", *(owner.bring_key(host, first.key.read_bytes()) or ["--key", host.key]))


def rejoin_with_any_key(owner):
    host = owner.choose_host()
    owner.join(host, *owner.bring_key(host, choose_any_key(owner)))
    check_repetition(owner, host, "join", owner.nodes[host], *host.place)


def overwrite_key(owner):
    host = owner.choose_host()
    owner.bring_key(host, choose_any_key(owner), over_own=True)
    if owner.chance(0.5):
        owner.run(host, "service", "restart")
    init(owner, host)


def edit_file(owner):
    name, line = owner.random.choice(
        [
            ("server.properties", "num.partitions = 1"),
            ("server.properties", owner.name("# note ")),
            ("admin.properties", "client.id=mine"),
            ("node.env", "TZ=UTC"),
            ("watch.env", "TZ=UTC"),
        ]
    )
    file = owner.choose_host().folder / name
    file.write_text(f"{file.read_text()}{line}\n")
    owner.edits[file].append(line)


def prepare_disk(owner, host, disk):
    """The disk is empty, and one of several."""
    words = owner.random.choice([("init",), ("join", owner.nodes[host])])
    code, output = owner.run_once(host, *words, *host.place)
    assert code and str(disk) in output and not any(disk.iterdir()), "an empty directory needs a confirmation"
    owner.run(host, *words, *host.place)


def add_disk(owner, host=None):
    host = host or owner.choose_host()
    disk = host.folder / owner.name("disk")
    disk.mkdir()
    append_directory(owner, host, disk)
    owner.run_once(host, "service", "restart")
    assert owner.machines.find_process(host), "a restart with a new disk leaves the node stopped"
    prepare_disk(owner, host, disk)
    return disk


def append_directory(owner, host, disk):
    line = f"log.dirs={host.settings['log.dirs']}"
    host.file.write_text(host.file.read_text().replace(line, f"{line},{disk}"))
    owner.edits[host.file].append(f",{disk}")


def reuse_path(owner, *, is_new=None):
    """Retires a disk, forgets to remove its cordon, and later mounts it or a new one at the same path."""
    host = owner.choose_host()
    disk = add_disk(owner, host)
    owner.run(host, "cluster", "decommission", owner.nodes[host], "--yes", "--dir", disk)
    host.file.write_text(host.file.read_text().replace(f",{disk}", ""))
    owner.edits[host.file].remove(f",{disk}")
    owner.run(host, "service", "restart")
    append_directory(owner, host, disk)
    is_new, interruptions = owner.chance(0.7) if is_new is None else is_new, owner.interruptions
    if is_new:
        owner.move_away(disk)
        disk.mkdir()
        prepare_disk(owner, host, disk)
    else:
        owner.run(host, "service", "restart")
        owner.random.choice([lambda: owner.join(host), lambda: owner.run(host, "init", *host.place)])()
    check_cordon(owner, host, set() if is_new else {str(disk)}, was_interrupted=owner.interruptions > interruptions)


def reuse_number(owner, *, is_new=None, is_unregistered=None):
    """Retires the last node, and then joins it or a new machine with its number."""
    if len(owner.nodes) == 1:
        add_machine(owner)
    check_cluster(owner)
    first, *_, host = owner.nodes
    node_id, setting = owner.nodes[host], "max.connections"
    owner.run(first, "config", "set", "broker", node_id, f"{setting}=500")
    if owner.is_grown:  # No other machine can take its replicas, so only the first step of a decommission works.
        owner.run(first, "config", "set", "broker", node_id, "cordoned.log.dirs=*")
    else:
        owner.run(first, "cluster", "decommission", node_id, "--yes")
    owner.run(host, "service", "stop")
    if is_unregistered is None:
        is_unregistered = not owner.is_grown and owner.chance(0.7)
    if is_unregistered:
        owner.run(first, "cluster", "unregister", node_id, "--yes")
    is_new, interruptions = owner.chance(0.7) if is_new is None else is_new, owner.interruptions
    if is_new:
        owner.move_away(host.folder)
    owner.join(host, *owner.bring_key(host, first.key.read_bytes()))
    was_interrupted = owner.interruptions > interruptions
    if not was_interrupted:
        is_kept = setting in owner.machines.read_dynamic_settings(host, node_id)
        assert is_kept != (is_new and is_unregistered), "only the successor of a retired node loses its settings"
    retired = set() if is_new else set(host.settings["log.dirs"].split(","))
    check_cordon(owner, host, retired, was_interrupted=was_interrupted)


def lose_disk(owner):
    grow(owner)
    host = owner.choose_host()
    disk = Path(owner.random.choice(host.settings["log.dirs"].split(",")))
    owner.machines.kill(host)
    owner.move_away(disk)
    disk.mkdir()
    if disk.name != "data":
        prepare_disk(owner, host, disk)
        return
    if owner.keys_to_pass_on:
        forget_backup(owner)  # No other node may have it yet.
    owner.join(host)


def lose_machine(owner):
    grow(owner)
    check_cluster(owner)
    host = owner.choose_host()
    owner.machines.kill(host)
    owner.move_away(host.folder)
    owner.join(host, *owner.bring_key(host, owner.saved_keys[-1]))


def lose_cluster(owner, loss_rate=0.4):
    """Returns the host for the restore."""
    for host in owner.nodes:
        owner.machines.kill(host)
        if owner.chance(loss_rate):
            owner.move_away(host.folder)
    host = owner.random.choice(owner.machines.hosts)
    owner.nodes, owner.is_grown, owner.keys_to_pass_on = {host: 1}, False, []
    return host


def restore(owner, host, url, *options):
    key = owner.backups[url]
    owner.run(host, "init", *host.place, "--restore", "--yes", *owner.bring_key(host, key), *options)
    owner.wanted = {URL: url, SECRET_VARIABLE: json.loads(key).get("backup_secret")}


def restore_newest(owner):
    if url := check_cluster(owner):
        host = lose_cluster(owner)
        restore(owner, host, url)
        assert owner.machines.read_last_value(host) == owner.last_value, "the restore lacks the last record"


def restore_earlier(owner):
    if check_cluster(owner):
        url = owner.random.choice(list(owner.backups))
        restore(owner, lose_cluster(owner), url, "--backup", url)


STEPS = (
    abandon_move,
    add_disk,
    add_machine,
    add_machine,
    change_credentials,
    change_receiver,
    check_cluster,
    edit_file,
    encrypt,
    give_secret,
    leave_unreachable_store,
    lose_disk,
    lose_machine,
    move_back,
    move_backup,
    overwrite_key,
    rejoin_with_any_key,
    replace_key,
    restore_earlier,
    restore_earlier,
    restore_newest,
    reuse_number,
    reuse_path,
)


def run_sequence(owner, length):
    backup = ["--backup", owner.create_store()]
    found(owner, *owner.random.choice([[], backup, backup, [*backup, "--encrypt-backup"]]))
    check_cluster(owner)
    for step in (add_machine, *owner.random.choices(STEPS, k=length), restore_newest):
        owner.log(f"## {step.__name__}")
        step(owner)
