"""The same changes of records through every front end: the commands, `apply`, the console, and a migration's finish.

Each front end gets its own, equal topic. `test_group_changes.py` compares the changes of offsets.
"""

import re
import time
from html import unescape

import pytest

from admin.migration import activity
from client.groups import commit
from client.offsets import leaders, offsets_at
from client.produce import write_record
from client.topics import NewTopic
from protocol.constants import EARLIEST, LATEST
from protocol.ids import TopicPartition
from protocol.records.record import Record
from tests.features.console import shop
from tests.features.console.forms import open_form
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.waiting import wait_until

DAY_MS = 86_400_000
KEPT = {"retention.ms": str(90 * DAY_MS)}
COMPACTED = {"cleanup.policy": "compact"}
OLD_UNREAD = "billing has not read 2 of them."
ALL_UNREAD = "billing has not read 4 of them."


def older_than(age):
    return [f"This deletes about 3 records of TOPIC that are older than {age}.", OLD_UNREAD]


SETTINGS = {
    "shorter": (KEPT, "retention.ms", "6h", older_than("6 hours")),
    "default": (KEPT, "retention.ms", None, older_than("7 days")),
    "harmless": (KEPT, "retention.ms", "60d", []),
    "longer": (KEPT, "retention.ms", "-1", []),
    "smaller": (
        KEPT,
        "retention.bytes",
        "0",
        ["This deletes about 5 records of TOPIC that exceed the limit of 0 bytes for each partition.", ALL_UNREAD],
    ),
    "compacting": (
        KEPT,
        "cleanup.policy",
        "compact",
        ["This deletes up to 5 records of TOPIC that have no key or are not the latest of their key.", ALL_UNREAD],
    ),
    "expiring": (
        COMPACTED,
        "cleanup.policy",
        "delete",
        ["This deletes up to 3 records of TOPIC that are older than 7 days.", OLD_UNREAD],
    ),
}
"""The topic's settings, the key and its new value (None for the default), and the sentences of the question."""


def add_topic(served, topic, settings):
    """It has three records of last month and two new ones. `billing` has read the first."""
    partition, now_ms = TopicPartition(topic, 0), time.time_ns() // 1_000_000
    with served.connect() as client:
        shop.create(client, NewTopic(topic, 1, configs=settings))
        for number, days in enumerate((30, 30, 30, 0, 0)):
            write_record(client, partition, Record(0, now_ms - days * DAY_MS, b"%d" % number, b"x", []))
        commit(client, "billing", {partition: 1})


def sentences_in(text, topic):
    found = re.findall(r"(?:This deletes (?!no records)|billing has |A running client ).*?\.(?=\s|<|$)", text)
    return [each.replace(topic, "TOPIC") for each in found]


def ask_command(commands, line, topic):
    """Returns the sentences of the command's question, or None if it asked nothing, and a function that confirms."""
    done = commands.run(line)
    if done.code == 0:
        return None, lambda: None
    assert "confirm with --yes" in done.errors, done
    return sentences_in(done.errors, topic), lambda: commands.text(f"{line} --yes")


def ask_console(form, topic, **fields):
    """Like `ask_command`, for the page that a form has led to."""
    if form.page.status == 303:
        return None, lambda: None

    def confirm():
        assert form.confirm(**fields).page.status == 303

    assert form.has_preview, form.page.text
    return sentences_in(unescape(form.page.text), topic), confirm


def read_settings(commands, topic):
    return {each["key"]: each["value"] for each in commands.rows(f"config get topic {topic}")}


@pytest.mark.parametrize("case", SETTINGS)
def test_a_setting_gets_the_same_question_and_effect(served, tmp_path, case):
    (before, key, value, sentences), commands = SETTINGS[case], Commands(served.bootstrap)

    def by_config(topic):
        line = f"config unset topic {topic} {key}" if value is None else f"config set topic {topic} {key}={value}"
        return ask_command(commands, line, topic)

    def by_alter(topic):
        option = f"--unset {key}" if value is None else f"-c {key}={value}"
        return ask_command(commands, f"topic alter {topic} {option}", topic)

    def by_apply(topic):
        (tmp_path / "cluster.yaml").write_text(f"topics: {{{topic}: {{config: {{{key}: {value}}}}}}}")
        said, confirm = ask_command(commands, f"apply {tmp_path}/cluster.yaml", topic)
        # Only `apply` also asks about a shorter retention that deletes nothing now.
        assert (said == []) == (case == "harmless")
        return said or None, confirm

    def by_console(topic):
        fields = {"unset": "1"} if value is None else {"value": value}
        form = open_form(served.app, f"/topics/{topic}/setting?key={key}")
        return ask_console(form.submit(**fields), topic, **fields)

    results = []
    for front_end in (by_config, by_alter, by_console, *([by_apply] if value else [])):  # `apply` removes nothing.
        topic = f"{case}-{front_end.__name__}"
        add_topic(served, topic, before)
        unchanged = read_settings(commands, topic)
        said, confirm = front_end(topic)
        assert said == (sentences or None), topic
        assert not sentences or read_settings(commands, topic) == unchanged, topic
        confirm()
        wait_until(lambda: read_settings(commands, topic) != unchanged)  # noqa: B023
        results.append(read_settings(commands, topic))
    assert results == results[:1] * len(results)


@pytest.mark.parametrize(
    ("action", "line", "sentence"),
    [
        ("empty", "topic trim TOPIC --before end", "This deletes 5 records of TOPIC."),
        ("delete", "topic delete TOPIC", "This deletes the topic TOPIC with 5 records."),
    ],
    ids=["empty", "delete"],
)
def test_a_deletion_gets_the_same_question_and_effect(served, action, line, sentence):
    commands, first, second = Commands(served.bootstrap), f"{action}-by_command", f"{action}-by_console"

    def count_records():
        with served.connect() as client:
            partitions = leaders(client, [first, second])
            starts, ends = (offsets_at(client, partitions, place) for place in (EARLIEST, LATEST))
        return [ends[each] - starts[each] for each in partitions]

    for topic in (first, second):
        add_topic(served, topic, KEPT)
    by_command, confirm_command = ask_command(commands, line.replace("TOPIC", first), first)
    by_console, confirm_console = ask_console(open_form(served.app, f"/topics/{second}/{action}"), second)
    assert by_command == by_console and by_console[:2] == [sentence, ALL_UNREAD]
    assert count_records() == [5, 5]
    confirm_command()
    confirm_console()
    wait_until(lambda: count_records() == ([0, 0] if action == "empty" else []))


@pytest.mark.extended
def test_the_finish_of_a_migration_gets_the_same_question(served, tmp_path, monkeypatch):
    monkeypatch.setattr(activity, "QUIET_S", 0.0)
    with running_node(tmp_path) as destination:
        commands = Commands(destination.bootstrap)
        for case in ("shorter", "harmless"):
            (before, key, value, sentences), topic = SETTINGS[case], f"{case}-by_finish"
            add_topic(served, topic, before)
            migrate = f"migrate topics {topic} --from {served.bootstrap}"
            commands.text(migrate)
            commands.text(f"config set topic {topic} {key}={value}")  # An unfinished copy loses nothing yet.
            said, confirm = ask_command(commands, f"{migrate} --finish", topic)
            assert said == (sentences or None)
            confirm()


def test_the_console_says_what_added_partitions_do_and_who_reads_a_topic(served):
    add_topic(served, "grown", COMPACTED)
    (effect,) = Commands(served.bootstrap).rows("topic alter grown -p 2 --dry-run")
    sentences = effect["moved_keys"][0]["sentences"]
    page = unescape(open_form(served.app, "/topics/grown/extend").page.text)
    assert len(sentences) == 3 and all(each in page for each in sentences)
    page = open_form(served.app, "/topics/grown/delete").page.text
    assert "stopped or use assign(): billing." in page and "Last write: " in page
