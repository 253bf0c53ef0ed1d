"""Patterns, the disk reserve and the manual all follow the one table of internal topics."""

from pathlib import Path

import pytest

from client.name_matching import match_names
from commands.records.selection import Selection
from protocol.internal_topics import INTERNAL_TOPICS

TOPICS = ["orders", "_mine", *INTERNAL_TOPICS]


@pytest.mark.parametrize(
    ("pattern", "expected"),
    [
        ("*", ["_mine", "orders"]),
        ("*s", ["orders"]),
        ("_*", ["_mine", "_schemas"]),
        ("__*data", ["__remote_log_metadata"]),
    ],
)
def test_patterns_skip_internal_topics(pattern, expected):
    assert match_names([pattern], TOPICS, "topic") == expected
    assert sorted(Selection([pattern], None, is_regex=False).topics(TOPICS)) == expected


def test_a_group_is_not_hidden_by_its_name():
    assert match_names(["*"], ["_schemas"], "group") == ["_schemas"]


def test_the_manual_lists_each_internal_topic():
    manual = (Path(__file__).parents[2] / "docs/internals/nodes.md").read_text()
    for name, topic in INTERNAL_TOPICS.items():
        assert f"| `{name}` | {topic.users} | `{topic.replication_key}`" in manual
