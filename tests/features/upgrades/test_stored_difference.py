"""A difference between replicas that 0.6.0 has stored is still reported, and can be resolved."""

import pytest

from tests.features.upgrades.kept_history import history_cluster, read_stored, start
from tests.features.upgrades.stored_difference import ARCHIVE, OTHER, VALUES
from tests.support.archives import unpack
from tests.support.kafka_commands import Commands
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


def test_it_is_reported_and_the_chosen_side_stays(tmp_path):
    unpack(ARCHIVE, tmp_path)
    with history_cluster(tmp_path) as cluster:
        cluster.properties["barnabas.scrub.interval.ms"] = "-1"  # A scrub would find the difference again.
        start(*cluster.brokers)
        commands, third = Commands(cluster.bootstrap), cluster.brokers[-1]
        wait_until(lambda: "orders-0 has different records at offset 1" in commands.run("doctor --json").out)
        wait_until(lambda: commands.run("cluster keep-replica 1 --dry-run").code == 0)
        commands.text("cluster keep-replica 1 --yes")
        assert VALUES[1] in read_stored(third, "orders-0/*.log")
        assert OTHER in read_stored(third, "orders-0.*-stray/*.log")
