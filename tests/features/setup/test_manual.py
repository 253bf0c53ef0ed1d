"""Follows run/production.md and fix/recovery.md through a cluster's life, under an exactly-once application."""

import json
import sys

import pytest
import trustme

from tests.features.setup.folder_hosts import folder_hosts
from tests.features.setup.manual_operator import DEADLINE_S, NAMES, Operator
from tests.features.setup.package_hosts import assert_runs, follow_on, package_hosts
from tests.support.builds import build_package
from tests.support.systemd_hosts import PYTHON, USER, systemd_hosts
from tests.support.waiting import poll


def set_up_and_grow(operator):
    operator.follow("run/production", "The first machine")
    operator.saved_key = operator.hosts[NAMES[0]].run("cat cluster.key", user=USER).output
    assert "first order" in operator.follow("run/production", "An application")
    assert "Restart" not in operator.follow("run/production", "Alerts")
    operator.run(NAMES[0], "sudo barnabas topic create shop.in shop.out -p 3")
    operator.run(
        NAMES[0], """echo '"string"' > order.avsc; sudo barnabas schema register shop.orders-value order.avsc"""
    )
    operator.copy(NAMES[0], "shop", operator.app)
    operator.start_application()
    assert "any one node can stop" in operator.follow("run/production", "Three machines")
    operator.await_progress()
    assert operator.app.run("cat failures").output == ""
    operator.copy(NAMES[0], "shop", operator.app)
    operator.await_health(NAMES[1])
    operator.follow("fix/recovery", "Rehearsing a restore")


def kill_each_node(operator):
    for name in NAMES:
        operator.hosts[name].kill()
        operator.await_progress()
        operator.hosts[name].boot()
        operator.await_health(name)


def wipe_first_node(operator, show_log):
    operator.run(NAMES[0], "sudo barnabas service stop; sudo rm -r /var/lib/barnabas/data")
    operator.hosts[NAMES[0]].kill()
    operator.hosts[NAMES[0]].boot()
    operator.await_output(NAMES[0], show_log, "has no data of cluster")
    assert "does not start over" in operator.run(NAMES[0], "! sudo barnabas init host1.example")
    operator.await_output(NAMES[1], "sudo barnabas doctor", "disk of node 1 is lost")
    operator.follow("fix/recovery", "A disk is lost")
    operator.run(NAMES[0], "sudo barnabas cluster can-stop 2")


def replace_third_machine(operator, show_log):
    before = operator.read_voters(NAMES[0])
    operator.hosts[NAMES[2]].kill()
    operator.hosts["host4.example"] = operator.network.add("host4.example")
    operator.follow("fix/recovery", "A machine is lost")
    voters = operator.read_voters(NAMES[0])
    assert len(voters) == 3 and [node for node, _ in voters - before] == [3]
    operator.hosts[NAMES[2]].boot()
    operator.await_output(NAMES[2], show_log, "has been replaced")
    operator.await_progress()
    assert operator.read_voters(NAMES[0]) == voters
    operator.hosts.pop(NAMES[2]).remove()
    operator.await_health(NAMES[1])  # Its files still name the old machine.


def move_all_machines(operator):
    operator.stop_and_check_application()
    operator.hosts = {f"new{number}.example": host for number, host in enumerate(operator.hosts.values(), 1)}
    for name, host in operator.hosts.items():
        host.move(name)
    operator.follow("fix/recovery", "New addresses")
    operator.copy("new1.example", "shop", operator.app)
    operator.start_application()
    operator.await_health("new3.example")


def lose_all_machines(operator, old_settings):
    """The key is the one saved on the first day, and the application has its settings for the first three names."""
    backed_up = operator.read_acknowledged()

    def read_point():
        return json.loads(operator.run("new1.example", "sudo barnabas backup status --json", check=False))["point"] or 0

    wanted = read_point() + 3  # The next one may have begun already, and the status may lag by one.
    poll(read_point, lambda point: point >= wanted, "a backup point", DEADLINE_S, 1)
    for host in operator.hosts.values():
        host.kill()
    for host in operator.hosts.values():
        host.remove()
    operator.app.run('kill -9 "$(cat pid)"')
    operator.app.write_file("acknowledged", "".join(f"{each}\n" for each in backed_up))
    operator.hosts = {name: operator.network.add(name) for name in NAMES}
    operator.hosts[NAMES[0]].write_file("cluster.key", operator.saved_key, user=USER, mode=0o600)
    assert "Are all old machines off" in operator.run(
        NAMES[0], "! sudo barnabas init host1.example --restore --key cluster.key"
    )
    operator.follow("fix/recovery", "All machines are lost")
    operator.app.write_file("shop/confluent-kafka.json", old_settings)
    operator.app.copy_to("shop", operator.hosts[NAMES[0]], user=USER)
    operator.app.write_file("failures", "")
    operator.start_application()
    operator.follow("run/production", "Three machines")
    operator.stop_and_check_application()
    assert operator.app.run("cat failures").output == ""


def replace_key(operator):
    operator.run(NAMES[0], "echo by-hand | sudo barnabas user create carol")
    output = operator.follow("fix/recovery", "The key has leaked")
    assert "have NOT changed: carol\n" in output and output.count("All nodes have it") == 1
    operator.copy(NAMES[0], "new-clients/shop", operator.app)
    operator.start_application()
    operator.run(NAMES[0], "! barnabas topic list --command-config shop/java.properties")
    operator.run(NAMES[0], "rm -r shop; mv new-clients/shop .")
    assert "shop.orders-value" in operator.run(NAMES[0], "barnabas schema list --command-config shop/java.properties")
    operator.await_health(NAMES[2])


def follow_both_pages(operator, show_log, after_growth=lambda operator: None):
    set_up_and_grow(operator)
    settings = operator.app.run("cat shop/confluent-kafka.json").output
    after_growth(operator)
    kill_each_node(operator)
    wipe_first_node(operator, show_log)
    replace_third_machine(operator, show_log)
    move_all_machines(operator)
    lose_all_machines(operator, settings)
    replace_key(operator)
    operator.follow("run/operate", "Restarting a node")
    operator.stop_and_check_application()
    admin_password = operator.hosts[NAMES[0]].run("cat /etc/barnabas/admin.password").output.strip()
    operator.run(NAMES[0], show_log)
    for secret in (
        json.loads(settings)["sasl.password"],
        json.loads(operator.saved_key)["ca_private_key"],
        admin_password,
    ):
        assert secret not in operator.output


def check_system_and_upgrade(operator):
    for name in NAMES:
        operator.await_output(name, "sudo journalctl -t barnabas-alert", "the watcher has started")
        assert operator.run(name, "sudo find /var/lib/barnabas/data ! -user barnabas 2> /dev/null", check=False) == ""
        operator.run(name, "! sudo -u barnabas cat /etc/barnabas/cluster.key")
    assert "use sudo" in operator.run(NAMES[0], "! barnabas topic list")
    assert "shop.in" in operator.run(NAMES[0], "cd /; sudo -u barnabas barnabas topic list")
    for name, host in operator.hosts.items():
        host.put_package(build_package("90.0.1"))
        follow_on(operator, name, "run/upgrade", "Upgrading")
        assert_runs(host, "90.0.1")
    operator.follow("run/upgrade", "Upgrading", slice(1, None))
    operator.await_health(NAMES[0])


def uninstall_all(operator):
    operator.await_health(NAMES[0])
    uninstall(operator, NAMES[0])
    assert "node 2 cannot stop" in operator.run(NAMES[1], "! sudo barnabas uninstall --yes --timeout 1s")
    operator.run(NAMES[1], "systemctl is-active barnabas; systemctl is-active barnabas-watch")
    for name in NAMES[1:]:
        operator.run(name, "sudo barnabas service stop")
        uninstall(operator, name)


def uninstall(operator, name):
    operator.follow("start/install", "Uninstalling", replacements=[(NAMES[0], name), ("uninstall", "uninstall --yes")])
    assert operator.run(name, "find /opt /usr/local/bin /etc/systemd -name 'barnabas*'; ! pgrep -u barnabas") == ""
    operator.run(name, "sudo ls /etc/barnabas/{cluster.key,server.properties} /var/lib/barnabas/data/shop.in-0")


@pytest.mark.extended
def test_life_of_a_cluster_in_folders(tmp_path):
    with folder_hosts(tmp_path) as network:
        follow_both_pages(Operator(network, sys.executable), "cat node/*.log")


@pytest.mark.long
@pytest.mark.docker
@pytest.mark.timeout(3000)
def test_life_of_a_cluster_under_systemd():
    with package_hosts() as network:
        operator = Operator(network, PYTHON)
        follow_both_pages(operator, "sudo journalctl", check_system_and_upgrade)
        uninstall_all(operator)


@pytest.mark.parametrize(
    "kind",
    [
        pytest.param("folders", marks=pytest.mark.extended),
        pytest.param("systemd", marks=[pytest.mark.long, pytest.mark.docker]),
    ],
)
@pytest.mark.timeout(1500)
def test_adopted_data_with_a_certificate_of_another_ca(kind, tmp_path):
    with folder_hosts(tmp_path) if kind == "folders" else systemd_hosts() as network:
        operator = Operator(network, None)
        name = NAMES[0]
        if kind == "systemd":  # The service user must not become the owner of a home folder.
            assert "is not empty (.bash" in operator.run(name, "! sudo barnabas init host1.example --data .")
        port = network.port if kind == "folders" else 9092
        program = f"{sys.executable} -m barnabas" if kind == "folders" else "barnabas"
        operator.run(
            name,
            f"""{program} serve --port {port} --override metrics.port=0 --override console.port=-1 > log & node=$!
            trap 'kill $node; wait $node' EXIT
            until grep -q started log; do kill -0 $node; sleep 0.1; done
            barnabas produce orders one two -b localhost:{port}
            barnabas consume orders -g billing -n 1 -b localhost:{port}""",
        )
        operator.follow("run/production", "Keeping the data of `barnabas serve`")
        authority = trustme.CA()
        certificate = authority.create_child_ca().issue_cert(network.resolve(name) if kind == "folders" else name)
        files = {
            "privkey": [certificate.private_key_pem],
            "fullchain": certificate.cert_chain_pems,
            "root": [authority.cert_pem],
        }
        for file, parts in files.items():
            operator.hosts[name].write_file(f"{file}.pem", b"".join(each.bytes() for each in parts), user=USER)
        operator.run(name, "cp shop/java.properties old.properties")
        operator.follow("run/operate", "Your own certificate")
        operator.run(name, "sudo barnabas service restart")
        assert "certificate" in operator.run(name, "! barnabas topic list --command-config old.properties")
        assert (
            operator.run(
                name, "barnabas consume orders -g billing -n 1 -f %v --command-config shop/java.properties"
            ).strip()
            == "two"
        )
        operator.run(name, "barnabas schema list --command-config shop/java.properties")
        operator.await_health(name)
