import pytest

from admin.stream_topics import classify, classify_for_group, find_for_group


@pytest.mark.parametrize(
    ("topic", "kind"),
    [
        ("shop-sums-changelog", ("Kafka Streams", "changelog")),
        ("shop-KSTREAM-AGGREGATE-STATE-STORE-0000000002-repartition", ("Kafka Streams", "repartition")),
        ("changelog__shop--clicks--default", ("Quix Streams", "changelog")),
        ("changelog__shop--repartition.clicks.user--default", ("Quix Streams", "changelog")),
        ("repartition__shop--clicks--by-changelog", ("Quix Streams", "repartition")),
        ("shop-orders", None),
        ("changelog", None),
        ("shop-changelog", None),
        ("changelog__shop", None),
        ("shop-changelog-archive", None),
    ],
)
def test_a_name_gives_the_library_and_the_role(topic, kind):
    assert classify(topic) == kind
    assert classify_for_group(topic, "shop") == kind
    assert classify_for_group(topic, "sho") is None


def test_a_topic_belongs_to_the_group_with_the_longest_id():
    topics = ["shop-eu-sums-changelog", "changelog__shop--eu--clicks--default", "changelog__shop-eu--clicks--default"]
    groups = ["shop", "shop-eu", "shop--eu"]
    assert list(find_for_group(topics, "shop")) == topics[:2]
    assert not find_for_group(topics, "shop", groups)
    assert list(find_for_group(topics, "shop-eu", groups)) == [topics[0], topics[2]]
