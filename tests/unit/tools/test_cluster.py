"""`make cluster`, before it starts anything. tests/packaging/test_readme.py runs it."""

from __future__ import annotations

import re
import shutil
import socket
from pathlib import Path

import pytest

from broker.node.formatting import METADATA_DIRECTORY
from config.properties import load_node_config
from ops import cluster
from protocol.messages.control_records import VotersRecord
from raft.log import BOOTSTRAP_SNAPSHOT_ID
from raft.snapshots import read_control_records
from tests.support.ports import free_ports

pytestmark = pytest.mark.extended


def test_a_port_in_use_is_reported() -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        with pytest.raises(SystemExit, match=rf"cannot listen on 127\.0\.0\.1:{port}: .*other ports: .* --port PORT"):
            cluster.check_ports([cluster.Node(1, Path("node1"), port, 0)])


def test_topics_survive_the_loss_of_a_node(tmp_path: Path) -> None:
    nodes = [cluster.Node(number, tmp_path / f"node{number}", 9091 + number, 0) for number in range(1, 6)]
    for some, replicas in ((nodes[:1], 1), (nodes[:3], 3), (nodes, 3)):
        some[0].write_properties(some, 1, None)
        assert load_node_config(some[0].file).config.default_replication_factor == replicas


def of(directory: Path, count: int) -> list[cluster.Node]:
    nodes = [cluster.Node(number, directory / f"node{number}", 9091 + number, 0) for number in range(1, count + 1)]
    cluster.prepare(directory, nodes, cluster.HttpPorts(8080, 8081))
    return nodes


def read_min_insync_replicas(nodes):
    return {load_node_config(node.file).config.min_insync_replicas for node in nodes}


def test_only_a_new_cluster_of_three_needs_two_replicas_in_sync(tmp_path):
    assert read_min_insync_replicas(of(tmp_path / "alone", 1)) == {1}
    nodes = of(tmp_path, 3)
    assert read_min_insync_replicas(nodes) == {2}
    assert read_min_insync_replicas(of(tmp_path, 3)) == {2}
    for node in nodes:  # As 0.10.0 wrote them.
        node.file.write_text(node.file.read_text().replace("min.insync.replicas=2\n", ""))
    assert read_min_insync_replicas(of(tmp_path, 3)) == {1}


def test_a_port_of_another_program_or_of_a_node_is_skipped():
    of_node, free = free_ports(2)
    nodes = [cluster.Node(1, Path("node1"), of_node, 0)]
    with socket.create_server(("127.0.0.1", 0)) as other:
        busy = other.getsockname()[1]
        assert cluster.find_free_port([busy, of_node, free], nodes) == free
        assert cluster.find_free_port([busy], nodes) not in (0, busy)


def votes_from_the_beginning(node: cluster.Node) -> bool:
    snapshot = node.directory / "data" / METADATA_DIRECTORY / "00000000000000000000-0000000000.checkpoint"
    records = read_control_records(BOOTSTRAP_SNAPSHOT_ID, snapshot.read_bytes())
    return any(isinstance(record.message, VotersRecord) for record in records)


def test_a_node_without_data_joins_the_others(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    first = of(tmp_path, 3)
    assert all(map(votes_from_the_beginning, first))
    assert capsys.readouterr().out == ""
    kept = [node.meta_properties.read_text() for node in first[:2]]
    shutil.rmtree(first[2].directory)
    nodes = of(tmp_path, 4)
    assert [node.meta_properties.read_text() for node in nodes[:2]] == kept
    assert {node.cluster_id for node in nodes} == {first[0].cluster_id}
    assert [votes_from_the_beginning(node) for node in nodes] == [True, True, False, False]
    assert load_node_config(nodes[3].file).config.controller_quorum_auto_join_enable
    assert re.findall(r"node (\d) .*joins the cluster", capsys.readouterr().out) == ["3", "4"]


def test_too_few_nodes_are_not_started_and_nobody_is_told_to_delete_them(tmp_path: Path) -> None:
    nodes = of(tmp_path, 3)
    with pytest.raises(SystemExit, match=r"data of 3 nodes.* only 1 has any"):
        of(tmp_path, 1)
    of(tmp_path, 2)
    for node in nodes[1:]:
        shutil.rmtree(node.directory)
    with pytest.raises(SystemExit) as refusal:
        of(tmp_path, 3)
    assert "delete" not in str(refusal.value)
