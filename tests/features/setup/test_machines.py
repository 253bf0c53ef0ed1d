"""Generated clusters beyond three nodes. Each loopback address counts as a machine."""

import re
import shutil
import subprocess
import sys
import textwrap

import pytest

from commands.setup.services import PROGRAM
from tests.features.setup import recipes
from tests.features.setup.folder_hosts import folder_hosts
from tests.features.setup.manual_operator import ASKS, Operator
from tests.features.setup.nodes import DEADLINE_S, kill_services
from tests.support.manual import blocks
from tests.support.needs import needs_linux
from tests.support.waiting import poll


def set_up_three_machines(nodes):
    needs_linux("other systems have only one loopback address")
    for number, node in enumerate(nodes, 1):
        node.place = (f"127.0.0.{number}", f"--port={node.port}")
    nodes[0].init()
    nodes[1].join(2, nodes[0])
    nodes[2].join(3, nodes[0])
    nodes[0].run("cluster", "grow")


@pytest.mark.extended
def test_a_running_broker_takes_over_a_vote(nodes):
    first, second, third, fourth = nodes
    set_up_three_machines(nodes)
    fourth.join(4, first)
    first.run("produce", "orders", "one")
    advice = re.search(r"`sudo barnabas (join 4 .*?)`", first.run("cluster", "decommission", 3, "--dry-run").stderr)
    assert "barnabas join 4" in fourth.refuse("cluster", "add-controller", 4, "-y", "--command-config", fourth.file)
    fourth.run(*advice[1].split())
    assert "warning:" not in first.run("cluster", "decommission", 3, "-y").stderr
    kill_services(third.folder)
    kill_services(first.folder)
    second.run("topic", "create", "needs-the-quorum", "-r", 1)
    assert fourth.read_values("orders") == ["one"]


@pytest.mark.long
def test_no_command_misses_the_data_of_several_processes(nodes, tmp_path):
    node = nodes[0]
    node.init()
    node.run("produce", "orders", "one")
    node.run("service", "stop")
    shutil.move(node.folder / "data", tmp_path / "moved")
    (node.folder / "data").mkdir()
    shutil.move(tmp_path / "moved", node.folder / "data/node1")
    for words in (("init", *node.place), ("service", "start")):
        error = node.run(*words, code=1).stderr
        assert "--processes" in error and "--restore" not in error
    with subprocess.Popen([*PROGRAM, "serve", node.file, "--processes=1"], cwd=node.folder) as service:
        try:
            poll(lambda: node.run("cluster", "health", code=None), lambda done: done.returncode == 0)
            assert node.read_values("orders") == ["one"]
            assert "is already a voter" in node.run("cluster", "add-controller", "--command-config", node.file).stderr
            assert "uses" in node.refuse("join", 1, *node.place)
        finally:
            service.terminate()
            service.wait(DEADLINE_S)


@pytest.mark.long
def test_the_remedies_of_doctor_work(nodes):
    first, _, third, fourth = nodes
    set_up_three_machines(nodes)
    fourth.place = (first.place[0], fourth.place[1])
    fourth.join(4, first)
    first.run("kafka-topics", "--create", "--topic=orders", "--replica-assignment=1:4:2", *as_admin(first))
    first.run("topic", "create", "spread", "-p", 12)
    assert "would stop 1 partition" in first.run("doctor", code=1).stdout
    first.run("cluster", "rebalance", "-y")
    first.run("cluster", "can-stop", 1, 4, "--wait", "--timeout=2m")
    assert "-machine" not in first.run("doctor", code=None).stdout
    assert "votes too" in fourth.run("join", 4, *fourth.place, "--vote").stderr
    first.run("cluster", "remove-controller", 3, "-y")
    advice = first.run("doctor", code=1).stdout
    third.run(*re.search(r"barnabas (join 3 .*?--vote)", advice)[1].split())
    first.run(*re.search(r"barnabas (cluster remove-controller \d)", advice)[1].split(), "-y")
    first.run("cluster", "can-stop", 1, 4, "--wait", "--timeout=2m")
    assert "-machine" not in first.run("doctor", code=None).stdout


def as_admin(node):
    return f"--bootstrap-server={node.place[0]}:{node.port + 2}", f"--command-config={node.folder}/admin.properties"


def check_any_machine_may_fail(operator, numbers):
    for each in numbers:
        operator.run(recipes.THIRD, f"sudo barnabas cluster can-stop {each} --wait --timeout 3m")
    assert "-machine" not in operator.run(recipes.THIRD, "sudo barnabas doctor", check=False)


@pytest.mark.long
@pytest.mark.timeout(3000)
def test_from_three_machines_to_five_and_without_the_first_two(tmp_path, monkeypatch):
    monkeypatch.delenv("BARNABAS_PROFILE")
    with folder_hosts(tmp_path) as network:
        operator = Operator(network, sys.executable)
        for title in ("The first machine", "An application", "Three machines"):
            operator.follow("run/production", title)
        operator.run(recipes.FIRST, "sudo barnabas topic create shop.in shop.out -p 3")
        operator.copy(recipes.FIRST, "shop", operator.app)
        operator.start_application()
        names = {number: f"host{number}.example" for number in range(1, 7)}
        key = operator.run(recipes.FIRST, "cat /etc/barnabas/cluster.key")
        for number in (4, 5, 6):
            operator.hosts[names[number]] = network.add(names[number])
            operator.hosts[names[number]].write_file("cluster.key", key, mode=0o600)
        operator.run(names[5], f"sudo barnabas join 5 {names[5]} --key cluster.key; sudo barnabas cluster rebalance -y")

        operator.copy(recipes.FIRST, "shop", operator.hosts[recipes.THIRD])
        running = {1, 2, 3, 5}
        for old, new in ((1, 4), (2, 5)):
            running.add(new)
            for block in blocks("run/operate", "Replacing a machine", "sh"):
                script = textwrap.dedent(block).translate(str.maketrans("134", f"3{old}{new}"))
                operator.run(re.match(r"# on (\S+)", script)[1], ASKS.sub(r"\g<0> --yes", script))
                if "service stop" in script:
                    running.remove(old)
                check_any_machine_may_fail(operator, running)
        assert {node for node, _ in operator.read_voters(recipes.THIRD)} == running == {3, 4, 5}

        operator.copy(recipes.THIRD, "shop", operator.app)
        for number in running:
            operator.hosts[names[number]].kill()
            operator.await_progress()
            operator.hosts[names[number]].boot()
            operator.await_health(names[number])
        operator.stop_and_check_application()

        read = "sudo barnabas consume shop.out -e -f '%v\\n' 2> /dev/null | sort"
        before = operator.run(recipes.THIRD, read)
        recipes.await_backup(operator, recipes.THIRD)
        for number in running:
            operator.hosts[names[number]].kill()
        operator.run(names[6], f"sudo barnabas init {names[6]} --restore --key cluster.key --yes")
        assert operator.run(names[6], read) == before
        assert set(operator.read_acknowledged()) <= set(map(int, before.split()))
