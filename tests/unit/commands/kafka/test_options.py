"""Command lines as Kafka's tools read them."""

from __future__ import annotations

import pytest

from commands.kafka.options import Option, Options, UsageError, ValueMode

OPTIONS = Options(
    "kafka-example",
    "It is an example.",
    (
        Option("list", "a flag"),
        Option("topic", "a text", ValueMode.TEXT),
        Option("partitions", "a number", ValueMode.NUMBER),
        Option("state", "perhaps a text", ValueMode.PERHAPS),
    ),
    later="formatter-config",
)


@pytest.mark.parametrize(
    "line", ["--topic x --list", "--topic=x --list", "-topic x -list", "word --topic x --list more"]
)
def test_options_come_in_several_forms(line: str) -> None:
    options = OPTIONS.parse(line.split())
    assert options is not None
    assert options.value("topic") == "x"
    assert options.has("list") and not options.has("partitions")


def test_a_value_may_look_like_an_option() -> None:
    options = OPTIONS.parse(["--topic", "--list", "--partitions", "-1"])
    assert options is not None
    assert (options.value("topic"), options.has("list"), options.number("partitions")) == ("--list", False, -1)


def test_an_optional_value_may_be_omitted() -> None:
    with_value, without = OPTIONS.parse(["--state", "Empty"]), OPTIONS.parse(["--state", "--list"])
    assert with_value is not None and without is not None
    assert with_value.values("state") == ["Empty"]
    assert without.has("state") and without.has("list") and without.value("state") is None


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        ("--unheard-of", "unheard-of is not a recognized option"),
        ("--list --topic", "Option topic requires an argument"),
        ("--partitions many", "Cannot parse argument 'many' of option partitions"),
        ("--formatter-config x", "--formatter-config is not supported yet"),
        ("--zookeeper localhost:2181", "Use --bootstrap-server"),
        ("--help", "It is an example"),
        ("", "It is an example"),
    ],
)
def test_unusable_options_are_reported(line: str, problem: str) -> None:
    with pytest.raises(UsageError, match=problem):
        OPTIONS.parse(line.split())


def test_one_value_is_not_two() -> None:
    options = OPTIONS.parse(["--topic", "a", "--topic", "b"])
    assert options is not None
    assert options.values("topic") == ["a", "b"]
    with pytest.raises(UsageError, match="multiple arguments"):
        options.value("topic")
