"""`barnabas export` and `barnabas apply` with Apache Kafka."""

import pytest
import yaml

from barnabas.testing import Broker
from tests.features.apply.support import WITH_ACLS, Target, generate
from tests.support.apache_kafka import running_kafka
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long


@pytest.mark.parametrize("seed", [0, 1])
def test_an_export_applied_to_an_empty_cluster_exports_the_same(seed, tmp_path, monkeypatch):
    with Broker(WITH_ACLS) as broker, running_kafka(tmp_path / "first", WITH_ACLS) as kafka:
        ours, theirs = Target(broker.bootstrap_servers, tmp_path), Target(kafka.bootstrap, tmp_path)
        for target in (theirs, ours):
            with target.client() as client:
                generate(client, seed)
        exported = ours.export()
        wait_until(lambda: theirs.export() == exported, "both export the same")
    for user in yaml.safe_load(exported)["users"].values():
        monkeypatch.setenv(user["password-env"], "secret")
    with running_kafka(tmp_path / "second", WITH_ACLS) as kafka:
        target = Target(kafka.bootstrap, tmp_path)
        done = target.apply(exported)
        assert done.code == 0, done.errors
        assert target.export() == exported
        assert target.apply(exported)[:2] == (0, "")
        assert "--yes" in target.apply("cluster: {config: {log.retention.bytes: 1}}").errors
