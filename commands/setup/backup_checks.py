"""Checks that this host's backup settings match the running cluster's, and waits until the backup works."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from admin.backup_status import OK, STATUS_KEYS, backup_status
from client.client import Client
from commands.setup import backup_moves
from commands.setup.cluster_key import ClusterKey
from commands.setup.host_checks import read_stored_settings
from commands.setup.key_changes import PASS_ON, build_notice
from commands.setup.members import Membership, read_broker_settings
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import SetupError, wait_until_clear
from commands.setup.rules.backups import read_reported
from commands.terminal.rows import warn
from common.listing import some_of
from common.process_layout import NODE_IDS_APART
from common.quantities import size_text
from config.restore_keys import GENERATION, TAKE_OVER
from protocol.extensions.broker_backup import UPLOADED_BYTES_KEY
from storage.backup.points import PointHeader

FIRST_POINT_S: Final = 60.0


def check_same_history(setup: NodeSetup, latest: PointHeader) -> None:
    """Raises SetupError unless this cluster may write to the existing backup whose newest backup point is `latest`.

    A cluster gets a new generation id each time it is restored. Each backup point records the generation id of the
    cluster that wrote the point. The cluster may write to the backup in two cases: `latest` has the cluster's current
    generation id, or the user has put the generation id of `latest` in the TAKE_OVER setting.
    """
    settings = read_stored_settings(setup.node) or {}
    if latest.generation not in (settings.get(GENERATION) or setup.key.cluster_id, settings.get(TAKE_OVER)):
        raise SetupError(
            f"{setup.key.backup_url} has another history of this cluster, from before or after a restore: choose an "
            f"empty URL. To take that backup over, first run `barnabas config set cluster {TAKE_OVER}="
            f"{latest.generation}`"
        )


def check_agreement(setup: NodeSetup, cluster: Membership, known: Sequence[ClusterKey]) -> bool:
    """Returns whether all other nodes are running, and use the same backup URL and secret as this host.

    Before it returns True, this function also finishes any interrupted move of the backup to a new URL. After a
    complete move, each earlier backup URL has a "backup has moved" marker, and the current URL has none. So if the
    current URL has a marker, the function writes markers to the earlier URLs, and then deletes the marker at the
    current URL.
    """
    installation, key = setup.installation, setup.key
    others = [each for each in cluster.members.values() if each.id % NODE_IDS_APART != setup.node.id]
    if differing := [each.id for each in others if each.is_serving and not read_reported(each.settings).matches(key)]:
        warn(f"node {some_of(differing)} has another backup URL or secret, so the backup does not work yet: {PASS_ON}")
    if differing or not all(each.is_serving for each in others):
        return False
    # The move was interrupted, or its only node is lost, or an older release has restored this backup.
    try:
        if key.backup_url and backup_moves.read_marker(installation, key):
            setup.plan.remind(build_notice(installation, key, [], is_required=True))
            backup_moves.record_move(installation, key, backup_moves.list_left_backups(installation, key, known))
    except SetupError as error:  # An outage of the store must not fail the replacement of a dead node.
        warn(str(error))
    return True


def wait_for_backup(client: Client, node_id: int, nodes: Collection[int]) -> None:
    """Waits until the backup's status is ok. The timeout starts over whenever the nodes have uploaded more data."""
    uploaded_bytes = 0
    points: set[int] = set()

    def find_obstacle() -> str | None:
        nonlocal uploaded_bytes
        reports = {each: read_broker_settings(client, each, STATUS_KEYS) for each in {node_id, *nodes}}
        status = backup_status([reports[node_id]])
        if status is None:
            raise SetupError("the node makes no backup: its server.properties lacks barnabas.backup.url")
        if status.state == OK:
            return None
        if status.point is not None:
            points.add(status.point)
        if len(points) <= 1:  # If further points do not end the state, neither will further uploads.
            uploaded_bytes = sum(int(each.get(UPLOADED_BYTES_KEY, 0)) for each in reports.values())
        state = f"the node runs, but its backup is {status.state}: {status.reason}".strip(": ")
        return f"{size_text(uploaded_bytes)} uploaded; Ctrl-C does not stop that; {state}" if uploaded_bytes else state

    wait_until_clear(find_obstacle, FIRST_POINT_S, lambda: uploaded_bytes)
