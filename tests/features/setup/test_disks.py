"""The manual's recipes for several disks, on nodes from `init --dir`."""

import shutil
import sys

import pytest

from tests.features.setup import disk_recipes
from tests.features.setup.folder_hosts import folder_hosts
from tests.features.setup.manual_operator import Operator
from tests.features.setup.recipes import FIRST


@pytest.fixture
def operator(tmp_path):
    with folder_hosts(tmp_path) as network:
        operator = Operator(network, sys.executable)
        operator.run(FIRST, f"sudo barnabas init {FIRST}; sudo barnabas produce shop.orders one")
        yield operator


@pytest.mark.extended
def test_the_only_node_gets_a_second_disk(operator):
    disk_recipes.add_disk(operator)


@pytest.mark.long
def test_the_second_disk_is_replaced_on_one_of_three_nodes(operator):
    operator.follow("run/production", "Three machines")
    disk_recipes.add_disk(operator)
    disk_recipes.replace_disk(operator)


@pytest.mark.long
def test_the_disk_with_the_metadata_is_replaced_and_the_other_stays(nodes, tmp_path):
    first, second, third, _ = nodes
    first.init()
    first.file.write_text(first.file.read_text().replace("/data\n", f"/data,{tmp_path}/disk2\n"))
    first.init("--yes")
    first.run("topic", "create", "orders", "-p", 2)
    for partition in (0, 1):
        first.run("produce", "orders", "one", "-p", partition)
    second.join(2, first)
    third.join(3, first)
    first.run("cluster", "grow")
    first.run("service", "stop")
    shutil.rmtree(first.folder / "data")
    assert list(tmp_path.glob("disk2/orders-*"))
    first.join(1, second, "--yes")
    first.run("cluster", "can-stop", 2, "--wait", "--timeout=2m")
    assert first.read_values("orders") == ["one", "one"]
