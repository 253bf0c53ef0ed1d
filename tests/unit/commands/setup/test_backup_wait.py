"""How long `init` waits for the first backup point."""

from types import SimpleNamespace

import pytest

from commands.setup import backup_checks, plan
from commands.setup.plan import SetupError
from protocol.extensions.backup_status import BACKUP_STATUS_PREFIX


@pytest.mark.parametrize(
    ("upload_s", "writes_points", "failure_s"),
    [(600, False, None), (0, False, 60), (200, False, 260), (600, True, 70)],
    ids=["slow", "silent", "stalled", "never ok"],
)
def test_the_wait_lasts_while_any_node_uploads_for_the_point(monkeypatch, upload_s, writes_points, failure_s):
    pauses = []

    def report(_, node, keys):
        now_s = int(sum(pauses))
        status = {
            "state": "ok" if now_s >= 600 else "starting",
            "point": now_s // 5 if writes_points else 0,
            "uploaded.bytes": min(now_s, upload_s) if node == 2 else 0,
        }
        return {key: str(status.get(key.removeprefix(BACKUP_STATUS_PREFIX), "")) for key in keys}

    monkeypatch.setattr(plan, "time", SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append))
    monkeypatch.setattr(backup_checks, "read_broker_settings", report)
    if failure_s is None:
        backup_checks.wait_for_backup(None, 1, [1, 2])
    else:
        with pytest.raises(SetupError, match="its backup is starting"):
            backup_checks.wait_for_backup(None, 1, [1, 2])
    assert sum(pauses) == pytest.approx(failure_s or 600, abs=2)
