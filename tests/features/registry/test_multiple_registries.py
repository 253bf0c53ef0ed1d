"""Registries that share a topic and a group."""

from __future__ import annotations

import signal
from pathlib import Path

import pytest

from client.schemas.access import Access
from client.schemas.registry import Registry
from tests.support.node import BarnabasNode, running_node
from tests.support.ports import free_ports
from tests.support.registry import RegistryProcess, record_schema, running_registry
from tests.support.waiting import DEADLINE_MS, wait_until

pytestmark = pytest.mark.extended

ONE, TWO, THREE = (record_schema("R", *"abc"[:count]) for count in (1, 2, 3))
QUICK = {"kafkagroup.session.timeout.ms": "3000", "kafkagroup.heartbeat.interval.ms": "100"}
STEADY = QUICK | {"kafkagroup.session.timeout.ms": str(DEADLINE_MS)}
SHORT_SESSIONS = {"group.min.session.timeout.ms": "1000"}


def follows(registry: RegistryProcess, leader: RegistryProcess) -> bool:
    *_, last = registry.log_text().rpartition("the leader of the registries is ")
    return last.startswith(repr(leader.url))


def test_a_follower_forwards(tmp_path: Path, node: BarnabasNode, alone: dict[str, str]) -> None:
    low, high = sorted(free_ports(2), key=str)
    with (
        running_registry(tmp_path, node.bootstrap, alone | STEADY, high) as second,
        running_registry(tmp_path, node.bootstrap, alone | STEADY, low) as first,
    ):
        wait_until(lambda: follows(first, first) and follows(second, first))
        for number in range(1, 21):
            writer, reader = (first, second) if number % 2 else (second, second)
            assert writer.register("a%2Fb", record_schema("R", f"f{number}")) == number
            path = "/subjects/a%2Fb/versions/latest" if number % 4 < 2 else f"/schemas/ids/{number}"
            assert f'"f{number}"' in reader.ask("GET", path).json["schema"]
        status, error = second.ask("POST", "/subjects/a%2Fb/versions", {"schema": '"int"'})
        assert (status, error["error_code"]) == (409, 409)
        assert second.ask("DELETE", "/contexts/.empty") == (204, None)
        with Registry(second.url, Access(claimed_name="ann")) as client:
            client.set_level("NONE", "claimed")
        wait_until(lambda: "claimed_name=ann" in first.log_text())


def test_a_follower_takes_over(tmp_path: Path) -> None:
    """A slow registry may lose its session too. A registration can be repeated, unlike a deletion."""
    low, high = sorted(free_ports(2), key=str)
    with (
        running_node(tmp_path / "node", SHORT_SESSIONS) as node,
        running_registry(tmp_path, node.bootstrap, QUICK, high) as second,
        running_registry(tmp_path, node.bootstrap, QUICK, low) as first,
    ):
        wait_until(lambda: follows(first, first) and follows(second, first))
        assert first.register("a", record_schema("Earlier")) == 1
        first.send(signal.SIGSTOP)
        assert second.register("b", ONE) == 2
        first.send(signal.SIGCONT)
        assert first.register("b", TWO) == 3
        first.stop()
        assert second.register("b", THREE) == 4


def test_an_ineligible_registry_reads_and_never_leads(
    tmp_path: Path, node: BarnabasNode, alone: dict[str, str]
) -> None:
    low, high = sorted(free_ports(2), key=str)
    with running_registry(tmp_path, node.bootstrap, {**alone, "leader.eligibility": "false"}, low) as reader:
        assert reader.ask("GET", "/subjects").json == []
        wait_until(lambda: "no registry of the group has leader.eligibility=true" in reader.log_text())
        with running_registry(tmp_path, node.bootstrap, alone, high) as leader:
            assert reader.register("a", ONE) == 1
            assert follows(reader, leader)
            assert reader.ask("DELETE", "/subjects/a", None, {"X-Forward": "true"}).json["error_code"] == 50004
