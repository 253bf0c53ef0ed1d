"""A new cluster normalizes JSON keys, and every cluster keeps its choice."""

import re
from urllib.request import ProxyHandler, Request, build_opener

import pytest

from broker.metadata.normalized_keys import has_choice
from broker.node.formatting import METADATA_DIRECTORY
from client.addresses import parse_addresses
from client.client import Client
from client.configs import BROKER
from fsck.metadata_salvage import SalvagedMetadata
from protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResponse
from storage.files import DiskFiles
from tests.features.gateway.test_starting import command
from tests.support.archives import unpack
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import read_all
from tests.support.node import ROOT, BarnabasNode
from tests.support.releases import PREVIOUS_RELEASE, build_checkout
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended

KEY = "gateway.rest.normalize.keys"


@pytest.fixture
def node(tmp_path):
    node = BarnabasNode(tmp_path, {"gateway.rest.port": "0"})
    yield node
    node.kill()


def normalizes(node, url=None):
    url = url or re.findall(r"the REST proxy is at (\S+)/", node.log_since_start())[-1]
    Commands(node.bootstrap).text("topic create keys --if-not-exists")
    headers = {"content-type": "application/vnd.kafka.json.v2+json"}
    request = Request(f"{url}/topics/keys", b'{"records": [{"key": 1.50, "value": 1}]}', headers)
    build_opener(ProxyHandler({})).open(request, timeout=DEADLINE_S).close()
    return {b"1.5": True, b"1.50": False}[read_all(node.bootstrap, "keys", 1)[-1].key]


def remove_all_cluster_settings(node):
    resource = AlterConfigsRequest.AlterConfigsResource(
        resource_type=BROKER,
        resource_name="",
        configs=[AlterConfigsRequest.AlterableConfig(name="min.insync.replicas", value="1")],
    )
    with Client(parse_addresses(node.bootstrap)) as client:
        assert not client.ask(AlterConfigsRequest(resources=[resource]), AlterConfigsResponse).responses[0].error_code


def test_all_proxies_of_a_new_cluster_normalize_unless_a_setting_says_otherwise(node):
    remove_all_cluster_settings(node.start())
    with command("rest", "-b", node.bootstrap) as url:
        assert normalizes(node) and normalizes(node, url)
    node.properties[KEY] = "false"
    node.restart()
    with command("rest", "-b", node.bootstrap) as url:
        assert not normalizes(node) and not normalizes(node, url)


def test_a_cluster_that_began_without_normalizing_stays_so(node):
    node.properties[KEY] = "false"
    node.start()
    del node.properties[KEY]
    node.restart()
    assert not normalizes(node)


@pytest.mark.long
def test_a_cluster_from_before_the_choice_keeps_its_keys(node, tmp_path):
    unpack(ROOT / "tests/features/upgrades/3a20248-core.tar.xz", tmp_path / "kept")
    node.data = tmp_path / "kept/clean"
    node.start()
    with command("rest", "-b", node.bootstrap) as url:
        assert not normalizes(node) and not normalizes(node, url)
    assert "normaliz" not in Commands(node.bootstrap).run("doctor").out


@pytest.mark.long
def test_the_previous_release_keeps_the_choice_and_reports_no_problem(node):
    node.start()
    node.checkout = build_checkout(PREVIOUS_RELEASE)
    node.restart()
    done = Commands(node.bootstrap).run("doctor")
    assert done.code == 0 and "normaliz" not in done.out
    with command("rest", "-b", node.bootstrap) as url:
        assert normalizes(node, url)
    assert node.stop() == 0
    assert has_choice(SalvagedMetadata(DiskFiles(), str(node.data / METADATA_DIRECTORY)).image)
