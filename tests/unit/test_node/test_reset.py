"""A reset undoes everything that users have created or changed."""

from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from barnabas.test_node.node import reset_records
from broker.metadata.image import EMPTY_IMAGE, MetadataImage, TopicsImage
from broker.metadata.image_records import VersionedRecord
from protocol.metadata.topics import RemoveTopicRecord
from tests.support.controller import replayed
from tests.unit.broker.metadata.strategies import record_sequences


def of_users(image: MetadataImage) -> MetadataImage:
    """Returns the image without the metadata that the nodes write on their own."""
    return MetadataImage(
        topics=image.topics,
        configs=image.configs,
        client_quotas=image.client_quotas,
        acls=image.acls,
        scram=image.scram,
        delegation_tokens=image.delegation_tokens,
    )


@given(record_sequences(), st.integers(2, 30))
@settings(deadline=None, max_examples=100)
def test_a_reset_removes_everything_that_users_have_created(records: list[VersionedRecord], count: int) -> None:
    first = replayed(EMPTY_IMAGE, records[:count])
    now = replayed(first, records[count:])
    without_topics = replayed(first, [(RemoveTopicRecord(topic_id=each), 0) for each in first.topics.by_id])
    without_topics = replace(without_topics, topics=TopicsImage())  # Their leader epochs are forgotten too.
    assert of_users(replayed(now, list(reset_records(first, now)))) == of_users(without_topics)
    assert list(reset_records(without_topics, without_topics)) == []
