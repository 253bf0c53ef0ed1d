"""A marker file that blocks all further starts of a node. The node writes the marker when it detects this mistake: it
has acted as the quorum's only voter, although there are other voters (`raft/outdated_voter.py`, `second_quorum.py`).

The node stops when it detects that mistake. Without the marker, a supervisor would keep restarting the node. After each
restart, the node would accept writes for a moment, until it detected the mistake again.
"""

from __future__ import annotations

import logging

from broker.environment.errors import StartupError
from protocol.extensions.files import OUTDATED_VOTER
from storage.files import Files
from storage.journal.guard import is_guard

logger = logging.getLogger(__name__)


def store_outdated(files: Files, log_dir: str, reason: str) -> None:
    path = f"{log_dir}/{OUTDATED_VOTER}"
    try:
        files.write_atomically(path, f"{reason}\n".encode(errors="replace"))
    except OSError as error:
        logger.error("Do not start this node again: %s, which would prevent that, cannot be written: %s", path, error)


def refuse_if_outdated(files: Files, log_dir: str) -> None:
    """Raises StartupError if this node once wrongly acted as the quorum's only voter. A marker file in `log_dir`
    records that."""
    path = f"{log_dir}/{OUTDATED_VOTER}"
    if not files.exists(path):
        return
    reason = files.read_bytes(path).decode(errors="replace").strip()
    if not is_guard(reason):  # The guard of a journal has the same name, and is meant for older releases.
        raise StartupError(f"{reason}. If the other voters are permanently gone, delete {path}")
