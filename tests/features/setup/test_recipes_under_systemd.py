"""Runs the manual's rarer recipes on hosts that have only the package."""

import pytest

from tests.features.setup import recipes
from tests.features.setup.manual_operator import Operator
from tests.features.setup.package_hosts import package_hosts
from tests.support.systemd_hosts import PYTHON

pytestmark = [pytest.mark.long, pytest.mark.docker, pytest.mark.timeout(3000)]


def test_recipes_under_systemd():
    with package_hosts() as network:
        operator = Operator(network, PYTHON)
        for title in ("The first machine", "An application", "Three machines"):
            operator.follow("run/production", title)
        recipes.administer_from_laptop(operator)
        recipes.bring_back_deleted_topic(operator)
        recipes.add_and_remove_machine(operator)
        recipes.shrink_to_one_machine(operator)
        operator.follow("run/production", "Three machines")
        recipes.lose_two_machines(operator)
        recipes.start_over(operator, recipes.SECOND)
