"""The stored settings that follow the size of the restored cluster."""

import pytest

from broker.metadata.image import ConfigResourceType
from config.durability_keys import MIN_REPLICAS
from restore.metadata import restored_image
from restore.plan import Mode, RestorePlan
from tests.support.controller import CLUSTER_ID, cluster, config_record, image_of


@pytest.mark.parametrize(("brokers", "minimum"), [((1,), None), ((4, 5, 6), "3")])
def test_the_minimum_of_replicas_stays_only_with_enough_brokers(brokers, minimum):
    image = image_of(*cluster(1, 2, 3), config_record(ConfigResourceType.BROKER, "", MIN_REPLICAS, "3"))
    numbers = ("point", "point_time_ms", "time_ms", "leader_epoch", "next_producer_id", "metadata_offset", "raft_epoch")
    plan = RestorePlan(
        mode=Mode.REPLACE, generation="g", cluster_id=CLUSTER_ID, brokers=brokers, **dict.fromkeys(numbers, 1)
    )
    assert restored_image(image, plan).configs.of_cluster().get(MIN_REPLICAS) == minimum
