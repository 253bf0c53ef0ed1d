"""Follows the manual's rarer recipes. Each function needs a cluster with a backup, and the client `shop` on host1."""

import json
import re
import textwrap

from tests.features.setup.manual_operator import DEADLINE_S, NAMES
from tests.support.manual import blocks
from tests.support.ports import free_range
from tests.support.systemd_hosts import USER
from tests.support.waiting import poll

FIRST, SECOND, THIRD = NAMES
AS_SHOP = "--command-config shop/java.properties"


def read_rows(operator, name, command):
    return [json.loads(line) for line in operator.run(name, f"sudo barnabas {command} 2> /dev/null").splitlines()]


def read_orders(operator, name=FIRST):
    rows = read_rows(operator, name, "consume shop.orders -e")
    assert rows
    return sorted(map(json.dumps, rows))


def await_backup(operator, name=FIRST):
    def read_point():
        # An idle cluster writes no points.
        script = "sudo barnabas produce ticks tick > /dev/null 2>&1; sudo barnabas backup status --json"
        return json.loads(operator.run(name, script, check=False))["point"] or 0

    wanted = read_point() + 3  # The next one may have begun already, and the status may lag by one.
    poll(read_point, lambda point: point >= wanted, "a backup point", DEADLINE_S, 3)


def bring_back_deleted_topic(operator):
    operator.run(FIRST, "sudo barnabas produce shop.orders last -k key -H origin=web -p 5")
    orders = read_orders(operator)
    await_backup(operator)
    operator.run(FIRST, "sudo barnabas topic delete shop.orders --yes")
    find, restore, serve, copy = map(textwrap.dedent, blocks("fix/restore", "A deleted topic", "sh"))
    points = operator.await_output(FIRST, find, "shop.orders").splitlines()
    [deletion] = [json.loads(line)["point"] for line in points if "shop.orders" in line]
    output = operator.run(FIRST, restore.replace("811", str(deletion - 1)))
    printed = re.search("Start it with: (.*)", output)[1]
    assert f"sudo {printed}".startswith(serve.splitlines()[1])
    # With job control, the node and its `sudo` have a process group of their own.
    script = f"""set -m -o pipefail
        sudo {printed} --override metrics.port=-1 > rescue.log 2>&1 & node=$!
        trap 'sudo bash -c "kill -9 -- -$node"; wait $node || true' EXIT
        until grep -q 'Server started' rescue.log; do test -d /proc/$node || ! cat rescue.log || exit; sleep 0.2; done
        {copy}"""
    operator.run(FIRST, script.replace("9192", str(free_range(1)[0])))
    operator.run(FIRST, "sudo rm -r rescue")
    assert read_orders(operator) == orders


def administer_from_laptop(operator):
    name = "laptop.example"
    operator.hosts[name] = operator.network.add(name)
    operator.follow("run/operate", "Administering from a laptop", slice(1))
    operator.copy(FIRST, "alice", operator.hosts[name], USER)
    assert "not-looked-at" not in operator.follow("run/operate", "Administering from a laptop", slice(1, None))
    operator.run(
        name,
        """rm -r alice
        barnabas topic create reports.daily
        barnabas acl allow User:shop read topic reports.daily
        echo '"string"' > report.avsc; barnabas schema register reports.daily-value report.avsc
        barnabas cluster can-stop 2 --wait --timeout 3m""",
    )
    operator.run(FIRST, "sudo barnabas user delete alice --yes")
    operator.await_output(name, "barnabas topic list", "invalid credentials")
    operator.run(name, "barnabas profile use none")
    operator.hosts.pop(name).remove()


def add_and_remove_machine(operator):
    name = "host4.example"
    orders = read_orders(operator)
    operator.hosts[name] = operator.network.add(name)
    key = operator.hosts[FIRST].run("cat /etc/barnabas/cluster.key").output
    operator.hosts[name].write_file("cluster.key", key, user=USER, mode=0o600)
    operator.run(name, f"sudo barnabas join 4 {name} --key cluster.key")
    assert '"kind": "move"' in operator.follow("run/operate", "Rebalancing", slice(1))
    operator.follow("run/operate", "Removing a node")
    operator.hosts.pop(name).remove()
    operator.await_health(FIRST)
    assert read_orders(operator) == orders


def shrink_to_one_machine(operator):
    """Afterwards host2 and host3 are new, empty machines."""
    orders = read_orders(operator)
    operator.follow("run/operate", "From three machines to one")
    replace_machines(operator, SECOND, THIRD)
    assert [node for node, _ in operator.read_voters(FIRST)] == [1]
    assert read_orders(operator) == orders
    operator.run(FIRST, f"barnabas produce shop.later one {AS_SHOP}")
    assert "one" in operator.run(FIRST, f"barnabas consume shop.later -g shop.late -n 1 -f %v {AS_SHOP}")
    operator.await_health(FIRST)
    await_backup(operator)


def replace_machines(operator, *names):
    for name in names:
        operator.hosts[name].kill()
    for name in names:
        operator.hosts[name].remove()
        operator.hosts[name] = operator.network.add(name)


def lose_two_machines(operator):
    """Afterwards host2 has the only node."""
    orders = read_orders(operator)
    await_backup(operator)
    operator.copy(FIRST, "shop", operator.hosts[SECOND], USER)
    replace_machines(operator, FIRST, THIRD)
    output = operator.follow(
        "fix/recovery", "Two machines are lost", replacements=[("--restore", "--restore || echo failed")]
    )
    if output.endswith("failed\n"):  # Only a survivor that was the active controller writes an incomplete point.
        complete = re.search(r"`(--point \d+)` restores the last complete", output)
        assert complete and "Write the files" not in output, output
        operator.run(SECOND, f"sudo barnabas init {SECOND} --restore --yes {complete[1]}")
    assert read_orders(operator, SECOND) == orders
    operator.run(SECOND, f"barnabas produce shop.restored one {AS_SHOP}")
    operator.await_health(SECOND)


def start_over(operator, name=FIRST):
    """The host must have the only node."""
    operator.run(name, "sudo mkdir -m 755 /mnt/backup-2")
    operator.follow("run/operate", "Starting over", replacements=[(FIRST, name)])
    assert "shop." not in operator.run(name, "sudo barnabas topic list")
    operator.run(name, f"barnabas produce shop.orders one {AS_SHOP}")
    assert "certificate" in operator.run(name, "! barnabas topic list --command-config shop.former/java.properties")
    operator.await_health(name)
