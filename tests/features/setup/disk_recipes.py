"""Follows the manual's recipes for several disks, on host1."""

from tests.features.setup.recipes import FIRST, read_orders, read_rows

DISK = "/var/lib/barnabas/disk2"
CONFIRMED = [(f"join 1 {FIRST}", f"join 1 {FIRST} --yes")]


def check_both_disks(operator, orders):
    assert len([each for each in read_rows(operator, FIRST, "cluster dirs") if each["broker"] == 1]) == 2
    operator.await_output(FIRST, "sudo barnabas cluster health && echo passed", "passed\n")
    assert read_orders(operator) == orders


def add_disk(operator):
    orders = read_orders(operator)
    operator.run(FIRST, f"sudo mkdir -p {DISK}/lost+found")
    operator.follow("run/operate", "Adding a machine or a disk", replacements=CONFIRMED)
    operator.run(FIRST, "sudo barnabas topic create shop.spread -p 2")
    operator.await_output(FIRST, f"sudo ls {DISK}", "shop.spread")
    check_both_disks(operator, orders)


def replace_disk(operator):
    """Needs three machines."""
    orders = read_orders(operator)
    operator.follow("fix/recovery", "One of several disks is lost", slice(1))
    operator.run(FIRST, f"sudo rm -r {DISK}; sudo mkdir {DISK}")
    assert "is not mounted" in operator.run(FIRST, f"! sudo barnabas join 1 {FIRST}")
    assert not operator.run(FIRST, f"sudo ls {DISK}")
    operator.follow("fix/recovery", "One of several disks is lost", slice(1, None), CONFIRMED)
    check_both_disks(operator, orders)
