"""`barnabas init --restore`: brings a lost cluster back as one node, which the other nodes then join."""

from __future__ import annotations

import argparse
import time
from pathlib import Path

from msgspec.structs import replace

from commands.node_arguments import START_ADVICE
from commands.setup import backup_moves
from commands.setup.backup_store import apply_backup_options, find_secret_problem, open_backup
from commands.setup.cluster_key import ClusterKey, create_next_key
from commands.setup.given_secret import GivenSecret
from commands.setup.host_checks import check_empty, read_identity
from commands.setup.host_keys import HostKeys
from commands.setup.installation import Installation
from commands.setup.members import is_node_at
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import SetupError, say
from commands.setup.rules.host import check_cluster_is_lost
from commands.setup.rules.keys import choose_restored_key
from commands.setup.services import run_as_service
from commands.setup.users import find_key_serial
from commands.terminal.rows import warn
from commands.terminal.time_zone import say_time_zone
from common.paths import exists
from common.quantities import duration_text
from common.times import time_text
from protocol.extensions.files import RESTORE_IN_PROGRESS
from restore.planning import find_point, find_restorable_point
from restore.source import read_image
from storage.backup.chain import Chain
from storage.backup.points import PointHeader


def choose_source(
    installation: Installation,
    keys: HostKeys,
    newest: ClusterKey,
    secret: GivenSecret | None,
    options: argparse.Namespace,
) -> ClusterKey:
    """Chooses the backup to restore, and returns a cluster key for that backup.

    The result is a copy of the cluster key `newest`. The copy may have a different backup URL, credentials and secret,
    because the user may restore a backup that the cluster used earlier. Such a backup may have an older secret, or
    none.
    """
    if not (newest.backup_url or options.backup):
        raise SetupError("the key names no backup. If the cluster got one later, add --backup URL")
    # If keys name the URL, only their secrets count, so that no plain backup stands in for an encrypted one.
    url = options.backup or newest.backup_url
    known = [newest, *keys.candidates]
    named = [each for each in known if each.backup_url == url]
    if named and options.backup:
        named.append(replace(named[0], backup_variables=newest.backup_variables))  # Old ones may be revoked.
    candidates = [apply_backup_options(newest.with_backup_of(each), options) for each in named or known]
    if secret is not None:
        candidates = [replace(each, backup_secret=secret.text) for each in candidates]
    key = _find_fitting(installation, candidates if options.backup else candidates[:1])
    if key.backup_secret != newest.backup_secret:
        state = "is not encrypted" if key.backup_secret is None else "has another secret than the newest key"
        warn(f"the backup at {url} {state}, and the restored cluster continues it like that")
    if not options.backup:
        backup_moves.check_not_moved(installation, key, known)
    elif later := list(backup_moves.follow_markers(installation, key, known)):
        warn(f"the cluster has left this backup for {later[-1].backup_url}, which may have later records")
    return key


def _find_fitting(installation: Installation, keys: list[ClusterKey]) -> ClusterKey:
    problems = []
    for key in {(each.backup, *each.backup_variables.items()): each for each in keys}.values():
        try:
            if (problem := find_secret_problem(installation, key)) is None:
                return key
        except SetupError as error:
            problem = str(error)
        problems.append(problem)
    raise SetupError(problems[0])


def replace_outdated_key(installation: Installation, key: ClusterKey, own: ClusterKey | None) -> ClusterKey:
    with open_backup(installation, key) as store:
        chain = Chain(store)
        latest = chain.latest()
        is_own = latest is not None and latest.cluster_id == key.cluster_id
        serial = find_key_serial(read_image(chain, latest)) if latest is not None and is_own else key.serial
    chosen = choose_restored_key(key, own or key, serial, create_next_key(key))
    if chosen != key:
        warn(
            "`barnabas replace-key` has replaced this key. If you have the newer one, restore with that instead. "
            "Otherwise the cluster gets another key and CA: save it, and run `barnabas client NAME` for each "
            "application"
        )
    return chosen


def choose_point(
    installation: Installation, data: Path, key: ClusterKey, saved: ClusterKey, options: argparse.Namespace
) -> PointHeader | None:
    """Returns the header of the backup point to restore, or None if an earlier, interrupted run of the command has
    already restored the data.

    Raises SetupError if a node of the original cluster still responds, because a restore would then split the cluster.
    The nodes' addresses come from the cluster key `saved`.
    """
    has_begun = exists(data / RESTORE_IN_PROGRESS)
    if not has_begun:
        if read_identity(data) is not None:
            return None
        check_empty(data)
    check_cluster_is_lost([each for each in (*saved.controllers, *saved.brokers) if is_node_at(saved, each)])
    with open_backup(installation, key) as store:
        chain = Chain(store)
        latest = chain.latest()
        if latest is None:
            raise SetupError(
                f"there is no backup at {key.backup_url}. If it has moved, add --backup URL. If the cluster was lost "
                "before its first point there, give the previous key, and the previous URL as --backup"
            )
        find = find_point if has_begun else find_restorable_point
        return chain.point(find(chain, latest, options.point, options.at.ms)).header


def plan_restore(setup: NodeSetup, point: PointHeader, options: argparse.Namespace) -> None:
    say_time_zone("--at", options.at.text)
    words = ["--skip-damage"] if options.skip_damage else []
    if options.point is not None:
        words.append(f"--point={options.point}")
    elif options.at.ms is not None:
        words.append(f"--at={time_text(options.at.ms)}")
    age = duration_text(max(round(time.time() - point.time_ms / 1000), 0))
    details = [f"its point {point.number} is of {time_text(point.time_ms)}, {age} ago; later records are lost"]
    if not point.is_complete:
        details.append("it is incomplete: some partitions are older, so transactions may be partly missing")
    setup.plan_new_data(f"Restore the backup at {setup.key.backup_url}", lambda: _restore(setup, words), details)
    setup.plan.ask(
        "Old machines that start again would accept the same clients, and the restored cluster would lack those "
        "records. Are all old machines off, and will they stay off until their data is erased?"
    )


def _restore(setup: NodeSetup, words: list[str]) -> None:
    installation = setup.installation
    installation.write(installation.restore_marker, b"")
    words = [f"--config={installation.server_settings}", "--force", f"--brokers={setup.node.id}", *words]
    output = run_as_service(installation, "restore", str(setup.key.backup_url), *words)
    say(*(f"      {line}" for line in output.splitlines() if not line.startswith(START_ADVICE)))
