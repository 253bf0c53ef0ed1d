"""Runs the manual's rarer recipes on nodes from `init --dir`."""

import sys

import pytest

from tests.features.setup import recipes
from tests.features.setup.folder_hosts import folder_hosts
from tests.features.setup.manual_operator import Operator


def shrink_and_grow_under_an_application(operator):
    operator.run(recipes.FIRST, "sudo barnabas topic create shop.in shop.out -p 3")
    operator.copy(recipes.FIRST, "shop", operator.app)
    operator.start_application()
    recipes.shrink_to_one_machine(operator)
    operator.stop_and_check_application()
    assert "any one node can stop" in operator.follow("run/production", "Three machines")


@pytest.mark.long
@pytest.mark.timeout(3000)
def test_recipes_on_one_cluster(tmp_path, monkeypatch):
    monkeypatch.delenv("BARNABAS_PROFILE")
    with folder_hosts(tmp_path) as network:
        operator = Operator(network, sys.executable)
        for title in ("The first machine", "An application", "Three machines"):
            operator.follow("run/production", title)
        recipes.administer_from_laptop(operator)
        recipes.bring_back_deleted_topic(operator)
        recipes.add_and_remove_machine(operator)
        shrink_and_grow_under_an_application(operator)
        recipes.lose_two_machines(operator)
        recipes.start_over(operator, recipes.SECOND)
