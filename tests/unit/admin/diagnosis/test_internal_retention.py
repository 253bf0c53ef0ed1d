"""When `doctor` says that an internal topic can lose entries, and what it advises."""

from admin.diagnosis.finding import Severity
from admin.diagnosis.findings import internal_retention
from admin.diagnosis.snapshot import Topic
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from tests.unit.admin.diagnosis.healthy import healthy

YEAR = {"cleanup.policy": "delete", "retention.ms": "31536000000"}


def find(name, expiry):
    snapshot = healthy()
    snapshot.topics = [Topic(name=name, partitions=[], expiry=expiry)]
    return list(internal_retention.find(snapshot))


def test_only_the_list_of_remote_segments_may_have_a_time_limit():
    assert find(REMOTE_LOG_METADATA_TOPIC, YEAR)[0].severity is Severity.NOTE
    assert find(REMOTE_LOG_METADATA_TOPIC, YEAR | {"retention.bytes": "1000"})[0].severity is Severity.CRITICAL
    assert find(SHARE_STATE_TOPIC, YEAR)[0].severity is Severity.CRITICAL


def test_the_advice_puts_no_limit_into_effect():
    [finding] = find(SHARE_STATE_TOPIC, YEAR | {"cleanup.policy": "compact"})
    assert "retention.ms=-1 cleanup.policy=delete" in repr(finding)
