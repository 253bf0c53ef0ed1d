"""The choice of the point in `init --restore`, which comes before any change."""

from argparse import Namespace
from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from commands.node_arguments import TypedTime
from commands.setup import restoring
from commands.setup.cluster_key import create_key
from protocol.extensions.files import RESTORE_IN_PROGRESS
from restore.errors import RestoreError
from storage.backup.chain import Chain
from tests.unit.restore.test_restoring import orders, topic_id


def test_an_incomplete_point_must_be_named_unless_its_restore_has_begun(tmp_path, monkeypatch):
    backup = orders(stale=((topic_id("orders"), 0),), last_complete=2)
    monkeypatch.setattr(restoring, "open_backup", lambda *_: nullcontext(backup.store))
    key = create_key("cluster")

    def choose(point):
        return restoring.choose_point(None, tmp_path, key, key, Namespace(point=point, at=TypedTime("", None))).number

    with pytest.raises(RestoreError, match="`--point 2` restores the last complete"):
        choose(None)
    assert (choose(2), choose(3)) == (2, 3)
    (tmp_path / RESTORE_IN_PROGRESS).touch()
    assert choose(None) == 3


@pytest.mark.parametrize("stale", [(), ((topic_id("orders"), 0),)], ids=["complete", "incomplete"])
def test_the_plan_says_that_a_point_is_incomplete(stale):
    point = Chain(orders(stale=stale, last_complete=2 if stale else 3).store).latest()
    setup = Mock()
    restoring.plan_restore(setup, point, Namespace(point=point.number, at=TypedTime("", None), skip_damage=False))
    _, _, details = setup.plan_new_data.call_args.args
    assert any("incomplete" in each for each in details) == bool(stale)
