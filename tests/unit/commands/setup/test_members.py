"""The question whether a quorum has a leader, while the node that is asked still starts."""

from unittest.mock import Mock

import pytest

from client.errors import RefusedError
from commands.setup import members
from commands.setup.cluster_key import create_key
from protocol.errors import ErrorCode


@pytest.mark.parametrize("code", [ErrorCode.UNSUPPORTED_VERSION, ErrorCode.CLUSTER_AUTHORIZATION_FAILED])
def test_a_refusal_does_not_mean_that_the_quorum_is_down(monkeypatch, code):
    monkeypatch.setattr(members, "describe_quorum", Mock(side_effect=[RefusedError(code), None]))
    assert members.has_active_controller(create_key("cluster"), ["127.0.0.1:1"])
