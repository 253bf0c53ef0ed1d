"""The compose files for Apache Kafka's images, as far as they go without Docker: every node's variables are read."""

from __future__ import annotations

import json
import string
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from client.addresses import Address
from config.properties import UsesZooKeeperError, load_node_config
from tests.packaging.compose.files import HERE, PORTS, documents, kafka_services, variables, zookeeper_of
from zookeeper.discovery.roster import Member, Presence, Roster, View
from zookeeper.discovery.settings import OldSettings, Placement
from zookeeper.discovery.starting import FoundCluster, JoinCluster, StartingNode, decide

# These set the node up with more than variables.
MORE = frozenset({"apache/own-properties-file", "bitnami/own-properties-file", "zookeeper/apache-own-file"})
ALL = {f"{path.stem}/{file['name']}": file for path in sorted(HERE.glob("*.yml")) for file in documents(path)}
FILES = {name: file for name, file in ALL.items() if name not in MORE}
WITH_ZOOKEEPER = [name for name, file in FILES.items() if any(map(zookeeper_of, file["services"].values()))]


def nodes(file: dict[str, Any]) -> dict[str, dict[str, str]]:
    """Returns the variables of the services that start a node. The other services create topics."""
    ports = {name: str(20000 + number) for number, name in enumerate(PORTS)}
    services = json.loads(string.Template(json.dumps(file["services"])).safe_substitute(ports))
    return {
        name: {key: text.replace("_{HOSTNAME_COMMAND}", name) for key, text in variables(services[name]).items()}
        for name in kafka_services(file)
        if "kafka-topics" not in str(services[name].get("command"))
    }


def test_there_are_ten_for_each_image_and_thirty_more_with_zookeeper() -> None:
    counts = {path.stem: len(documents(path)) for path in Path(HERE).glob("*.yml")}
    assert counts == {"apache": 10, "bitnami": 10, "confluent": 10, "wurstmeister": 10, "zookeeper": 30}


@pytest.mark.parametrize("name", [name for name in FILES if name not in WITH_ZOOKEEPER])
def test_the_variables_of_every_node_are_read(name: str) -> None:
    configs = [load_node_config(None, environ).config for environ in nodes(FILES[name]).values()]
    assert len({config.node_id for config in configs}) == len(configs) > 0
    assert len({str(config.controller_quorum_voters) for config in configs}) == 1


@pytest.mark.parametrize("name", WITH_ZOOKEEPER)
def test_the_first_broker_of_a_zookeeper_founds_a_cluster_and_the_others_join(name: str) -> None:
    views: dict[str, View] = {}
    for service, environ in nodes(FILES[name]).items():
        with pytest.raises(UsesZooKeeperError) as caught:
            load_node_config(None, environ)
        old, connect = OldSettings(caught.value.given), caught.value.given["zookeeper.connect"]
        controller, advertised = Address(service, 14092), Address(old.advertised.host or service, old.advertised.port)
        member = Member(service, controller, advertised, advertised, old.node_id is None)
        presence = Presence(service, old.node_id, service, None)
        view = views.get(connect, View())
        answering = view._replace(others=[replace(each, seen=(service,)) for each in view.others])
        decision = decide(StartingNode(presence, member, Roster(service)), answering)
        assert isinstance(decision, FoundCluster | JoinCluster) and isinstance(decision, JoinCluster) == (
            connect in views
        )
        assert len(decision.roster.members) == len(view.others) + 1

        config, warnings = caught.value.load(old.completed(Placement(decision.node_id, controller)))
        written = environ.get("KAFKA_ADVERTISED_LISTENERS") or environ.get("KAFKA_CFG_ADVERTISED_LISTENERS")
        assert written in (None, ",".join(map(str, config.advertised_listeners)))
        assert old.listener.listener_name == config.inter_broker_listener_name
        assert [each.security_protocol for each in config.controller_listeners] == [old.listener.security_protocol]
        assert not [each for each in warnings if "unknown key" in each or "ZooKeeper" in each]
        running = Presence(service, decision.node_id, service, decision.roster.cluster_id, True, connect not in views)
        views[connect] = View(decision.roster, [*view.others, running])
