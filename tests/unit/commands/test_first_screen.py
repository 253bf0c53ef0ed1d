"""The grouped help, the choice between a summary and the log, and the advice to start a node."""

from __future__ import annotations

import sys

import pytest

from client.addresses import Address
from client.advice import advising_for
from client.client import Client
from client.errors import UnreachableError, with_remedy
from client.settings import Settings
from commands.command_groups import GROUPS
from commands.connecting.target import Target
from commands.main import build_main_parser
from commands.node import serve_summary
from config.listeners import Endpoint
from config.properties import load_node_config
from tests.support.ports import free_ports


def test_every_command_is_in_one_group() -> None:
    _, commands = build_main_parser()
    assert sorted(name for names in GROUPS.values() for name in names) == sorted(commands.choices)


def test_the_help_lists_each_command_once_and_the_daily_ones_first() -> None:
    parser, commands = build_main_parser()
    listed = [line.split()[0] for line in parser.format_help().splitlines() if line[:2] == "  " and line[2] != " "]
    assert listed[:4] == ["serve", "topic", "produce", "consume"]
    assert [name for name in commands.choices if listed.count(name) != 1] == []


def wants_summary(monkeypatch, arguments="", environ=None, terminals=("stdout", "stderr")) -> bool:
    options = build_main_parser()[0].parse_args(["serve", *arguments.split()])
    config = load_node_config(options.file, environ, options.override).config
    with monkeypatch.context() as patch:
        patch.setattr(serve_summary, "_is_container_log", lambda: False)
        for name in ("stdout", "stderr"):
            patch.setattr(getattr(sys, name), "isatty", lambda name=name: name in terminals)
        return serve_summary.wants_summary(config, options, environ or {})


@pytest.mark.parametrize("arguments", ["", "--durable", "--override num.partitions=3"])
def test_a_plain_start_on_a_terminal_gets_the_summary(monkeypatch, capsys, arguments) -> None:
    assert wants_summary(monkeypatch, arguments)


@pytest.mark.parametrize(
    "case",
    [
        {"terminals": ["stdout"]},
        {"terminals": ["stderr"]},
        {"arguments": "--log-level info"},
        {"arguments": "--log-level raft=debug"},
        {"arguments": "--log-format text"},
        {"arguments": "--override barnabas.log.level=info"},
        {"arguments": "--override barnabas.log.format=json"},
        {"environ": {"BARNABAS_LOG_LEVEL": "info"}},
        {"arguments": "--override authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
        {
            "arguments": "--override node.id=1 --override process.roles=broker --override "
            "controller.listener.names=CONTROLLER --override controller.quorum.voters=2@other.invalid:9093"
        },
    ],
    ids=str,
)
def test_other_starts_get_the_log(monkeypatch, capsys, case) -> None:
    assert not wants_summary(monkeypatch, **case)


def test_a_start_with_a_file_gets_the_log(monkeypatch, capsys, tmp_path) -> None:
    file = tmp_path / "server.properties"
    file.write_text(
        "node.id=1\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\n"
        "listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\ncontroller.quorum.voters=1@localhost:9093"
    )
    assert not wants_summary(monkeypatch, str(file))


def test_suggested_commands_name_the_node_if_they_would_reach_another_cluster(monkeypatch, capsys) -> None:
    summary = serve_summary.Summary(load_node_config(None, None, []).config)
    endpoints = [Endpoint("PLAINTEXT", "PLAINTEXT", "127.0.0.1", 9092)]
    summary.on_ready(endpoints, {})
    assert "  barnabas produce greetings hello\n" in capsys.readouterr().out
    monkeypatch.setenv("BARNABAS_BOOTSTRAP_SERVER", "production.invalid")
    summary.on_ready(endpoints, {})
    assert "  barnabas produce greetings hello -b 127.0.0.1:9092\n" in capsys.readouterr().out


@pytest.mark.parametrize(("syncs", "line"), [(True, "Writes are synced"), (False, "Writes are not synced")])
def test_the_summary_says_whether_writes_are_synced(syncs, line, capsys) -> None:
    summary = serve_summary.Summary(load_node_config(syncs_by_default=syncs).config)
    summary.on_ready([Endpoint("PLAINTEXT", "PLAINTEXT", "127.0.0.1", 9092)], {})
    assert line in capsys.readouterr().out


def test_only_the_default_address_without_a_saved_connection_is_the_default_node() -> None:
    assert Target().is_default_node and Target("localhost").is_default_node and Target("127.0.0.1:9092").is_default_node
    others = Target("localhost:9192"), Target(config="admin.properties"), Target(hint="You may not read the file.")
    assert not any(each.is_default_node for each in others)


@pytest.mark.parametrize("is_default_node", [True, False])
def test_a_missing_node_is_suggested_at_once_and_still_awaited(is_default_node) -> None:
    now_s, warnings = [0.0], []

    def sleep(seconds: float) -> None:
        now_s[0] += seconds

    client = Client(
        [Address("127.0.0.1", free_ports(1)[0])],
        Settings(contact_timeout_s=10),
        warn=lambda text: warnings.append((now_s[0], "`barnabas serve`" in text)),
        clock=lambda: now_s[0],
        sleep=sleep,
    )
    with advising_for(None, None, is_default_node=is_default_node), client:
        with pytest.raises(UnreachableError, match="within 10 s") as raised:
            client.retry(client.view)
        assert ("`barnabas serve`" in with_remedy(raised.value)) is is_default_node
    assert warnings == [(0.0, is_default_node)]
    assert now_s[0] > 8
