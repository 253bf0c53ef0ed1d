"""Follows run/upgrade.md on hosts that the previous release, or 0.4.0, has set up."""

import pytest

from commands.installer.rules import OLDEST_COMPATIBLE_RELEASE as PREVIOUS_VERSION
from common.version import __version__
from tests.features.setup.manual_operator import DEADLINE_S, NAMES, Operator
from tests.features.setup.package_hosts import VENV_RELEASE, assert_runs, follow_on, package_hosts, read_generated_files
from tests.support.builds import build_package, build_released_package
from tests.support.releases import PREVIOUS_RELEASE
from tests.support.systemd_hosts import PYTHON, USER
from tests.support.waiting import poll

pytestmark = [pytest.mark.long, pytest.mark.docker, pytest.mark.timeout(3000)]

INSTALL = "sudo sh barnabas-*.run"
SHOW_PROCESS = "systemctl show -P MainPID barnabas"


def test_three_hosts_upgrade_and_go_back_under_an_application():
    """Two hosts begin with the previous release's package, and the third with its virtual environment."""
    with package_hosts(PREVIOUS_RELEASE) as network:
        operator = Operator(network, PYTHON)
        for name in NAMES[:2]:
            operator.hosts[name].put_package(build_released_package(PREVIOUS_RELEASE))
            operator.run(name, INSTALL)
        operator.follow("run/production", "The first machine")
        operator.run(NAMES[0], "sudo barnabas client shop; sudo barnabas topic create shop.in shop.out -p 3")
        operator.follow("run/production", "Three machines")
        operator.copy(NAMES[0], "shop", operator.app)
        operator.start_application()
        files = {name: read_generated_files(host) for name, host in operator.hosts.items()}
        for host in operator.hosts.values():
            host.put_package(build_package(__version__))

        operator.run(NAMES[2], "sudo barnabas service stop")
        process = operator.run(NAMES[0], SHOW_PROCESS)
        assert "node 1 cannot stop" in operator.run(NAMES[0], f"! {INSTALL} --yes --timeout 1s")
        assert operator.run(NAMES[0], SHOW_PROCESS) == process
        assert read_generated_files(operator.hosts[NAMES[0]]) == files[NAMES[0]]
        assert "The node is stopped" in operator.run(NAMES[2], INSTALL)
        operator.run(NAMES[2], "! systemctl is-active barnabas barnabas-watch && sudo barnabas service start")

        for name, host in operator.hosts.items():
            follow_on(operator, name, "run/upgrade", "Upgrading")
            assert_runs(host, __version__)
            operator.await_progress()
            for each in NAMES[:2]:  # After the first upgrade, their commands are of different releases.
                operator.await_health(each)

        operator.run(NAMES[1], "sudo rm /opt/barnabas/current/python/bin/python3; ! barnabas version")
        for name, host in operator.hosts.items():
            follow_on(operator, name, "run/upgrade", "Going back")
            assert_runs(host, None if name == NAMES[2] else PREVIOUS_VERSION)
            assert f"barnabas {PREVIOUS_VERSION} " in operator.run(name, "barnabas version")
            assert read_generated_files(host) == files[name]
            operator.await_progress()
        operator.await_health(NAMES[0])
        operator.stop_and_check_application()
        assert operator.app.run("cat failures").output == ""


def test_an_older_cluster_is_upgraded_only_while_its_nodes_are_stopped():
    with package_hosts(VENV_RELEASE) as network:
        hosts = first, second = [network.add(name) for name in NAMES[:2]]
        first.run("barnabas init host1.example; barnabas produce orders first-order")
        second.write_file("cluster.key", first.read_file("/etc/barnabas/cluster.key"), mode=0o600)
        second.run("barnabas join 2 host2.example --key cluster.key")
        for host in hosts:
            host.put_package(build_package())
        for host, other in ((second, 1), (first, 2)):  # The first host's node is the only one left.
            before = (read_generated_files(host), host.run(f"{SHOW_PROCESS}; ls -A /opt/barnabas"))
            said = host.run(f"! {INSTALL} --yes", user=USER).output
            assert f"runs release 0.4.0, and its cluster has other nodes ({other})" in said
            assert (read_generated_files(host), host.run(f"{SHOW_PROCESS}; ls -A /opt/barnabas")) == before
            host.run(said.splitlines()[-1], user=USER)
        for host in hosts:
            host.run(f"{INSTALL}; sudo barnabas service start", user=USER)
            assert_runs(host, "90.0.0")
            host.run("grep -x barnabas.sasl.revocation.enable=true /etc/barnabas/server.properties")
        assert "first-order" in second.run("barnabas consume orders -e").output


def test_one_host_outlives_its_python_a_broken_release_and_uninstalling():
    with package_hosts(VENV_RELEASE) as network:
        host = network.add(NAMES[0])

        def run(script):
            return host.run(script, user=USER).output

        run("sudo barnabas init host1.example; sudo barnabas produce orders first-order")
        host.put_package(build_package())
        before = (read_generated_files(host), run(f"{SHOW_PROCESS}; ls -A /opt/barnabas"))
        assert "cannot serve without node 1" in run(f"! {INSTALL}")
        assert (read_generated_files(host), run(f"{SHOW_PROCESS}; ls -A /opt/barnabas")) == before

        # An upgrade of the distribution removes the environment's Python.
        host.run(f"rm $(readlink -f {PYTHON}); ! systemctl restart barnabas barnabas-watch")
        run(INSTALL)
        assert_runs(host, "90.0.0")
        assert "no longer runs" in run("! sudo barnabas-rollback --yes")

        host.put_package(build_package("90.0.2", '[ "$1" != serve ] || { echo planted fault; exit 1; }'))
        said = run(f"! {INSTALL} --yes")
        assert "planted fault" in said and "sudo barnabas-rollback" in said
        run("sudo barnabas-rollback")
        assert_runs(host, "90.0.0")

        # The power fails right after the switch.
        host.put_package(build_package("90.0.1"))
        host.start_program("upgrade", "sh", "-c", f"sh /home/{USER}/barnabas-*.run --yes")
        poll(lambda: run("readlink /opt/barnabas/current"), lambda link: "90.0.1" in link, "a switch", DEADLINE_S, 0.5)
        host.kill()
        host.boot()
        run(f"{INSTALL} --yes")
        assert_runs(host, "90.0.1")
        assert [each.partition("-")[0] for each in run("ls -A /opt/barnabas/releases").split()] == ["90.0.0", "90.0.1"]

        assert "with sudo" in run("! barnabas uninstall --yes")
        assert "Nothing was done" in run("! sudo barnabas uninstall")
        said = run("sudo barnabas uninstall --yes")
        assert "/var/lib/barnabas/data" in said and "/etc/barnabas/cluster.key" in said
        assert run("find /opt /usr/local/bin /etc/systemd -name 'barnabas*' ! -name '*.whl'; ! pgrep -u barnabas") == ""
        assert "To get this machine's node back" in run(INSTALL)
        assert "`barnabas init`" in run("! sudo barnabas service start")
        run(f"sudo rm /usr/local/bin/barnabas; {INSTALL}; sudo barnabas init host1.example")
        assert "first-order" in run("sudo barnabas consume orders -e")

        # Without the key, it is like a node that was set up by hand.
        host.run("mv /etc/barnabas/cluster.key .")
        assert "systemctl stop barnabas` first" in run("! sudo barnabas uninstall --yes")
