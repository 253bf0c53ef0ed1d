"""`doctor` uses a generated node as applications do."""

import re

import psutil
import pytest

from admin.diagnosis.access_checker import AccessChecker
from admin.diagnosis.collector import SnapshotCollector
from admin.diagnosis.findings import client_access
from admin.revocation import ADMIN_USER, REGISTRY_USER
from client.addresses import parse_addresses
from client.settings import settings_of
from commands.connecting.connection import read_properties
from commands.setup.installation import Installation
from commands.setup.services import find_services
from tests.features.setup.client_access import OwnCertificate, delete_built_in_user
from tests.features.setup.nodes import folder_nodes
from tests.support.metrics_page import samples_of, scrape
from tests.support.ports import free_ports
from tests.support.waiting import poll, wait_until

pytestmark = pytest.mark.xdist_group("doctor-of-a-generated-node")


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with folder_nodes(tmp_path_factory.mktemp("doctor"), 1) as (running,):
        running.init()
        stop_watcher(running)
        yield running


def stop_watcher(node):
    find_services(Installation(str(node.folder))).watcher.stop()


def check(node, histories=None):
    """Returns the texts by kind. With `histories`, it is a check of a watcher."""
    properties = read_properties(str(node.folder / "admin.properties"))
    access = AccessChecker(properties, histories, is_on_node=True)
    addresses = parse_addresses(properties["bootstrap.servers"])
    snapshot = SnapshotCollector(addresses, settings_of(properties), access=access).run()
    assert snapshot.brokers[0].client_listener, snapshot.unknown
    return {each.kind: each.text for each in client_access.find(snapshot)}


def await_kinds(node, *kinds):
    return poll(lambda: check(node), lambda found: found.keys() == set(kinds))


def read_metric(node, name):
    return next(each.value for each in samples_of(scrape(int(node.settings["metrics.port"]))) if each.name == name)


def count_record_bytes(node):
    logs = node.folder.glob("data/*/*.log")
    return {each: each.stat().st_size for each in logs if "__cluster_metadata" not in each.parent.name}


def has_gateway(node):
    return bool(psutil.Process(node.pid).children())


@pytest.mark.extended
def test_a_refused_password_is_not_checked_and_hides_no_failure_of_the_registry(node):
    before = count_record_bytes(node)
    assert check(node) == {}
    assert count_record_bytes(node) == before
    with delete_built_in_user(node, ADMIN_USER):
        assert "is rejected" in await_kinds(node, "access-not-checked")["access-not-checked"]
        with delete_built_in_user(node, REGISTRY_USER):
            assert (
                "only after a login" in await_kinds(node, "access-not-checked", "registry-failing")["registry-failing"]
            )
            assert "the schema registry of node 1" in node.run("doctor", code=1).stdout
            wait_until(lambda: read_metric(node, "barnabas_registry_failing"))
    await_kinds(node)
    wait_until(lambda: not read_metric(node, "barnabas_registry_failing"))


@pytest.mark.long
def test_a_used_registry_is_checked_without_records_and_sleeps_again(node):
    node.run("schema", "list")
    assert check(node) == {}
    denial = f"User:{REGISTRY_USER} read topic _schemas".split()
    node.run("acl", "deny", *denial)
    assert "_schemas" in await_kinds(node, "registry-failing")["registry-failing"]
    node.run("service", "restart")
    stop_watcher(node)
    assert "_schemas" in await_kinds(node, "registry-failing")["registry-failing"]
    node.run("acl", "remove", *denial, "--only-deny", "-y")
    before, histories = count_record_bytes(node), {}
    await_kinds(node)
    poll(lambda: (check(node, histories), has_gateway(node)), lambda seen: seen == ({}, False), pause_s=0.5)
    for of_watcher in (histories, {}) * 2:
        assert (check(node, of_watcher), has_gateway(node)) == ({}, False)
    assert count_record_bytes(node) == before


@pytest.mark.extended
def test_the_certificate_for_a_public_name_is_verified_although_that_name_is_unreachable(nodes):
    node = nodes[0]
    node.init()
    public, [closed_port] = "localhost", free_ports(1)
    advertised = f"advertised.listeners=CLIENTS://{public}:{closed_port}"
    node.file.write_text(re.sub("advertised.listeners=CLIENTS://[^,]+", advertised, node.file.read_text()))
    certificate = OwnCertificate(node)
    certificate.issue("127.0.0.1")
    node.run("service", "restart")
    assert public in await_kinds(node, "listener-certificate-invalid")["listener-certificate-invalid"]
    assert read_metric(node, "barnabas_listener_certificate_invalid") == 1
    certificate.issue("127.0.0.1", public)
    found = poll(lambda: check(node), lambda kinds: "listener-certificate-invalid" not in kinds, pause_s=0.5)
    assert list(found) == ["access-not-checked"], found
    assert read_metric(node, "barnabas_listener_certificate_invalid") == 0
