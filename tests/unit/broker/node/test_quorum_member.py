"""How a node's configuration determines its role in the quorum."""

from __future__ import annotations

import pytest

from broker.node.quorum_member import _append_linger_ms
from config.properties import load_node_config


@pytest.mark.parametrize(("overrides", "expected"), [([], 0), (["controller.quorum.append.linger.ms=25"], 25)])
def test_metadata_writes_are_gathered_only_where_a_user_says_so(overrides: list[str], expected: int) -> None:
    assert _append_linger_ms(load_node_config(overrides=overrides).config) == expected
