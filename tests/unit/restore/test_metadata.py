"""The stored settings of a restored cluster."""

import pytest

from broker.metadata.image import ConfigResourceType
from broker.metadata.normalized_keys import has_choice
from config.durability_keys import MIN_REPLICAS
from protocol.extensions.gateway_status import NORMALIZED_KEYS_KEY
from restore.metadata import restored_image
from restore.plan import Mode, RestorePlan
from tests.support.controller import CLUSTER_ID, cluster, config_record, image_of


def restore(image, mode, brokers):
    numbers = ("point", "point_time_ms", "time_ms", "leader_epoch", "next_producer_id", "metadata_offset", "raft_epoch")
    plan = RestorePlan(mode=mode, generation="g", cluster_id=CLUSTER_ID, brokers=brokers, **dict.fromkeys(numbers, 1))
    return restored_image(image, plan)


@pytest.mark.parametrize(("brokers", "minimum"), [((1,), None), ((4, 5, 6), "3")])
def test_the_minimum_of_replicas_stays_only_with_enough_brokers(brokers, minimum):
    image = image_of(*cluster(1, 2, 3), config_record(ConfigResourceType.BROKER, "", MIN_REPLICAS, "3"))
    assert restore(image, Mode.REPLACE, brokers).configs.of_cluster().get(MIN_REPLICAS) == minimum


@pytest.mark.parametrize("mode", Mode)
@pytest.mark.parametrize("is_stored", [True, False])
def test_a_restored_cluster_keeps_its_choice_of_normalized_keys(mode, is_stored):
    choice = [config_record(ConfigResourceType.BROKER, "", NORMALIZED_KEYS_KEY, "true")] * is_stored
    assert has_choice(restore(image_of(*cluster(1), *choice), mode, (1,))) == is_stored
