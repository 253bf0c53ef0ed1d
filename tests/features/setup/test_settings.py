"""Settings of the first node's file reach the nodes that join, and the cluster that is restored."""

import shutil

import pytest

from client.errors import RefusedError
from commands.connecting.connection import open_client
from commands.setup import carried_settings
from commands.setup.members import SETTINGS
from storage.backup.chain import Chain
from storage.remote.location import parse_url
from storage.remote.opening import open_store

SECRET = "delegation.token.secret.key=never-in-the-backup"


def check_reports(node, carried, monkeypatch):
    node.run("client", "viewer")
    node.run("acl", "allow", "User:viewer", "describe-configs", "cluster")
    with open_client(f"127.0.0.1:{node.port}", str(node.folder.parent / "viewer/java.properties"), SETTINGS) as client:
        with pytest.raises(RefusedError):
            carried_settings.ask_for_settings(client, 1)
        # Apache Kafka does not know the status key.
        monkeypatch.setattr(carried_settings, "SETTINGS_STATUS_KEY", "unknown")
        hidden = dict.fromkeys(["super.users", "rsm.config.chunk.size", "delegation.token.secret.key"])
        assert carried_settings.ask_for_settings(client, 1).items() >= (carried | hidden).items()


@pytest.mark.extended
def test_settings_survive_a_join_and_a_restore(nodes, tmp_path, monkeypatch):
    first, second, restored, _ = nodes
    for name in ("backup", "tier"):
        (tmp_path / name).mkdir()
    url = f"file://{tmp_path}/backup"
    first.init("--backup", url)
    saved_key = shutil.copy(first.key, tmp_path)
    carried = {
        "log.retention.hours": "-1",
        "log.retention.check.interval.ms": "100",
        "log.initial.task.delay.ms": "0",
        "barnabas.tiered.url": f"file://{tmp_path}/tier",
        "rsm.config.chunk.size": "65536",
        "super.users": f"{first.settings['super.users']};User:owner",
    }
    with first.file.open("a") as file:
        print(*(f"{key}={value}" for key, value in carried.items()), SECRET, "broker.rack=a", sep="\n", file=file)
    first.run("service", "restart")
    first.run("produce", "ledger", "--force", "-f", "%T %v\n", stdin="1000 old\n")
    (tmp_path / "secrets").write_text(SECRET)

    check_reports(first, carried, monkeypatch)

    def generate(node, *words):
        assert "--settings FILE" in node.refuse(*words, "--key", saved_key)
        done = node.run(*words, "--key", saved_key, "--settings", "secrets")
        assert "server.properties: log.retention.hours=-1" in done.stdout and SECRET not in done.stdout
        assert "differ" not in done.stderr
        assert node.settings.items() >= carried.items() and "broker.rack" not in node.settings
        assert SECRET in node.file.read_text()

    generate(second, "join", 2, *second.place)
    second.run("service", "stop")
    first.run("service", "stop")
    header = Chain(open_store(parse_url(url))).latest()
    assert header.known_settings[1].items() >= carried.items() and "never-in" not in repr(header)
    plain = restored.run("restore", url, "--data", "copy", "--read-only")
    assert "--override log.retention.ms=-1" in plain.stdout and "can lose data" in plain.stderr
    generate(restored, "init", *restored.place, "--restore", "-y")
    assert restored.settings["default.replication.factor"] == "1"
    assert restored.read_values("ledger") == ["old"]


@pytest.mark.extended
def test_only_a_chosen_setting_lets_everyone_in_and_doctor_names_it(nodes, tmp_path):
    node = nodes[0]
    chosen = "allow.everyone.if.no.acl.found=true\n"
    (tmp_path / "chosen").write_text(chosen)
    (tmp_path / "former").write_text(f"{chosen}node.id=1\nsuper.users=User:owner\nsasl.enabled.mechanisms=PLAIN\n")
    as_shop = ("--command-config", "shop/java.properties")

    assert "are ignored" in node.run("init", *node.place, "--settings", "former").stderr
    node.run("produce", "payroll", "salaries")
    node.run("client", "shop")
    node.run("acl", "allow", "User:shop", "describe,describe-configs", "cluster")
    assert "No right" in node.refuse("consume", "payroll", "-e", *as_shop)
    assert "requires ACLs" not in node.run("doctor", *as_shop, code=None).stdout

    assert "change the generated security" in node.run("init", *node.place, "--settings", "chosen").stderr
    assert node.read_values("payroll", *as_shop) == ["salaries"]
    assert "node 1 has allow.everyone.if.no.acl.found=true" in node.run("doctor", code=None).stdout
    assert "requires ACLs could not be checked" in node.run("doctor", *as_shop, code=None).stdout
