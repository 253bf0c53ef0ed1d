"""Clusters that must not be migrated in their current state, each with the reason."""

from __future__ import annotations

import pytest

from zookeeper.migration.errors import MigrationError
from zookeeper.migration.state import check_stopped, claim, is_claimed
from zookeeper.migration.tree import Tree, Znode

BROKER = b'{"endpoints":["PLAINTEXT://host1:9092"],"port":9092,"host":"host1","version":5}'
CONTROLLER = b'{"version":2,"brokerid":3000,"timestamp":"1","kraftControllerEpoch":4}'


def migration(offset: int) -> bytes:
    return (
        f'{{"version":0,"kraft_metadata_offset":{offset},"kraft_controller_id":3000,"kraft_metadata_epoch":1}}'
    ).encode()


@pytest.mark.parametrize(
    "nodes, reason",
    [
        (
            {"/brokers/ids/1": Znode(BROKER, 0, 7)},
            r"the cluster is still running.* 1 \(PLAINTEXT://host1:9092\).*Stop all of them",
        ),
        ({"/controller": Znode(b'{"version":1,"brokerid":1}', 0, 7)}, "it has a controller"),
        ({"/controller": Znode(CONTROLLER)}, "not created by a broker"),
        ({"/controller": Znode(CONTROLLER), "/migration": Znode(migration(-1))}, "has moved nothing yet.*To roll back"),
        (
            {"/controller": Znode(CONTROLLER), "/migration": Znode(migration(96))},
            "controller 3000.*To continue:.*To roll back",
        ),
        ({"/controller": Znode(b"{")}, "/controller cannot be read: it is not valid JSON"),
    ],
)
def test_refusals_give_the_reason(nodes: dict[str, Znode], reason: str) -> None:
    with pytest.raises(MigrationError, match=reason):
        check_stopped(Tree(nodes))


def test_a_stopped_cluster_is_free_and_one_that_is_away_can_come_again() -> None:
    stopped = Tree({"/brokers/ids": Znode()})
    check_stopped(stopped)
    assert not is_claimed(stopped)
    away = Tree({"/controller": Znode(claim("7-4.checkpoint"))})
    check_stopped(away)
    assert is_claimed(away)
