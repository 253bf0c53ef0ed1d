"""Hardening leaves working what the node's file has configured."""

import pytest

from commands.setup import units
from commands.setup.installation import SYSTEM_DATA, Installation
from commands.setup.node_settings import load_config, read_spec
from commands.setup.node_setup import NodeSetup, WantedFiles
from commands.setup.plan import Plan
from config.gateway import service_bindings
from tests.features.setup.nodes import FolderNode
from tests.features.upgrades.installation import FOLDER, unpack_installation


@pytest.fixture
def released(tmp_path):
    node = FolderNode(tmp_path / "node1")
    unpack_installation(FOLDER / "c749a93.tar.xz", node)
    return Installation(str(node.folder))


def add_settings(installation, *lines):
    with installation.server_settings.open("a") as file:
        print(*lines, sep="\n", file=file)


@pytest.mark.parametrize(("had_proxy", "scheme"), [(True, "http"), (False, "https")])
def test_only_a_proxy_from_before_the_upgrade_keeps_http(released, capsys, had_proxy, scheme):
    if had_proxy:
        add_settings(released, "gateway.rest.port=8082")
    setup = NodeSetup(Plan(), released, read_spec(released), released.read_key())
    setup.plan_files(setup.key, WantedFiles().with_new_defaults(released))
    setup.plan.execute(is_dry_run=False)
    assert ("plain HTTP" in capsys.readouterr().err) == had_proxy
    add_settings(released, "gateway.rest.port=8082")
    assert [each.scheme for each in service_bindings(load_config(released)) if each.name == "rest"] == [scheme]


def test_an_old_proxy_gets_https_if_the_command_asks_for_it(released, capsys):
    add_settings(released, "gateway.rest.port=8082")
    wanted = WantedFiles(settings={"gateway.rest.https.enable": "true"})
    assert wanted.with_new_defaults(released).settings == wanted.settings
    assert "plain HTTP" not in capsys.readouterr().err


def test_unit_allows_the_configured_folders_and_ports(released, tmp_path, monkeypatch):
    def read_exceptions(*settings):
        add_settings(released, *settings)
        units.update_unit_exceptions(released, load_config(released))
        return [line for file in tmp_path.glob("*.d/*") for line in file.read_text().splitlines()[2:]]

    monkeypatch.setattr(units, "UNIT_FOLDER", tmp_path)
    (tmp_path / "barnabas.service").write_text(units.build_unit("barnabas.service", SYSTEM_DATA))
    assert read_exceptions("log.dirs=/usr/my data", "barnabas.backup.url=file:///usr/b", "gateway.rest.port=443") == [
        "ReadWritePaths=-/usr/b",
        'ReadWritePaths="-/usr/my data"',
        "CapabilityBoundingSet=CAP_NET_BIND_SERVICE",
        "AmbientCapabilities=CAP_NET_BIND_SERVICE",
    ]
    assert read_exceptions("log.dirs=/srv/a", "barnabas.backup.url=file:///srv/b", "gateway.rest.port=-1") == []


def test_the_node_starts_after_its_further_disks_are_mounted(released, tmp_path, monkeypatch):
    def read_drop_in(directories):
        add_settings(released, f"log.dirs={directories}")
        units.update_unit_exceptions(released, load_config(released))
        return [line for file in tmp_path.glob("*.d/10-disks.conf") for line in file.read_text().splitlines()[1:]]

    monkeypatch.setattr(units, "UNIT_FOLDER", tmp_path)
    (tmp_path / "barnabas.service").write_text(units.build_unit("barnabas.service", SYSTEM_DATA))
    names = r"disks.mount disks-my\x20disk\x2d2.mount"
    assert read_drop_in("/srv/a,/disks/my disk-2") == ["[Unit]", f"Wants={names}", f"After={names}"]
    assert read_drop_in("/srv/a") == []
