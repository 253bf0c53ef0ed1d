from __future__ import annotations

import pytest

from config.definition import ConfigError
from config.first_topics import FirstTopic, first_topics


@pytest.mark.parametrize(
    ("text", "separator", "topics"),
    [
        ("", None, []),
        ("a:1:1", None, [FirstTopic("a", 1, 1, None)]),
        ("a:3:2, b:1:1:compact,", None, [FirstTopic("a", 3, 2, None), FirstTopic("b", 1, 1, "compact")]),
        ("a:1:1\n  b:2:1\n", "\n", [FirstTopic("a", 1, 1, None), FirstTopic("b", 2, 1, None)]),
        ("a:1:1\nnn:2:1", r"$'\n'", [FirstTopic("a", 1, 1, None), FirstTopic("nn", 2, 1, None)]),
        ("a:1:1:compact,delete;b:1:1", ";", [FirstTopic("a", 1, 1, "compact,delete"), FirstTopic("b", 1, 1, None)]),
        ('"a:3:1,b:1:1:compact"', None, [FirstTopic("a", 3, 1, None), FirstTopic("b", 1, 1, "compact")]),
        ("'a:3:1','b:1:1'", None, [FirstTopic("a", 3, 1, None), FirstTopic("b", 1, 1, None)]),
        ('"a:3:1 b:1:1"', '" "', [FirstTopic("a", 3, 1, None), FirstTopic("b", 1, 1, None)]),
        ('""', None, []),
        ("a", None, [FirstTopic("a", -1, -1, None)]),
    ],
)
def test_initial_topics_are_parsed(text: str, separator: str | None, topics: list[FirstTopic]) -> None:
    environ = {"KAFKA_CREATE_TOPICS": text}
    if separator is not None:
        environ["KAFKA_CREATE_TOPICS_SEPARATOR"] = separator
    assert first_topics(environ) == topics


@pytest.mark.parametrize("text", ["a:x:1", "a:0:1", "a:1:99999", ":1:1", "a:1:1:compact:more"])
def test_invalid_initial_topics_are_reported(text: str) -> None:
    with pytest.raises(ConfigError, match=f"KAFKA_CREATE_TOPICS: {text}"):
        first_topics({"KAFKA_CREATE_TOPICS": text})
