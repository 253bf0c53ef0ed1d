"""A time without a zone is local, and the command says which instant it took."""

import time

import pytest

from commands.client.main import build_parser, parse_options
from commands.client.topic_delete import parse_before

COMMANDS = [
    "consume t --offset @{}",
    "consume t --until @{}",
    "group seek g --to @{}",
    "group replay g --since {}",
    "group replay g --until {}",
    "cluster audit --since {}",
    "cluster audit --until {}",
    "topic trim t --before {}",
]


@pytest.fixture
def set_zone(monkeypatch):
    def set_zone(name):
        monkeypatch.setenv("TZ", name)
        time.tzset()

    yield set_zone
    monkeypatch.undo()
    time.tzset()


@pytest.mark.parametrize("command", COMMANDS)
def test_only_a_local_time_that_differs_from_utc_gets_a_note(command, set_zone, capsys):
    def note_of(zone, text):
        set_zone(zone)
        name, *words = command.format(text).split()
        options = parse_options(build_parser(name), words)
        if name == "topic":
            parse_before(options)
        return capsys.readouterr().err

    option = command.split()[-2]
    expected = f"barnabas: {option} uses this machine's time zone, PST (UTC-0800): 2026-01-31T17:30:00.000Z\n"
    assert note_of("PST8", "2026-01-31T09:30") == expected
    assert note_of("UTC", "2026-01-31T09:30") == ""
    for text in "2026-01-31T09:30Z", "2h", "20260131":
        assert note_of("PST8", text) == ""
