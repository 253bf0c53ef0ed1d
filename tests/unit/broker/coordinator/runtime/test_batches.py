"""The fast path that encodes coordinator records gives the same batches and errors as the general path."""

from __future__ import annotations

from random import Random

import pytest

from broker.coordinator.runtime.batches import batches_of, build_batches
from broker.coordinator.runtime.shard import TransactionContext
from protocol.coordinator.group import OffsetCommitKey, OffsetCommitValue
from protocol.coordinator.serde import GROUP_RECORDS, SHARE_RECORDS, TRANSACTION_RECORDS, CoordinatorRecord
from protocol.ids import Uuid
from protocol.native import native
from protocol.records.batch import iter_batches
from protocol.schema import EncodeError
from tests.support.messages import random_message, versions_of

NOW_MS = 1_800_000_000_000


def random_record(random):
    types = random.choice((GROUP_RECORDS, GROUP_RECORDS, TRANSACTION_RECORDS, SHARE_RECORDS))
    record_type = random.choice([each for each in range(30) if each in types.keys])
    version = random.choice(versions_of(types.values[record_type]))
    value = None if random.random() < 0.2 else random_message(random, types.values[record_type], version)
    return CoordinatorRecord(random_message(random, types.keys[record_type], 0), value, version)


def offsets(count, group="g", metadata=""):
    value = OffsetCommitValue(offset=7, metadata=metadata, topic_id=Uuid(b"i" * 16))
    return [CoordinatorRecord(OffsetCommitKey(group=group, partition=index), value, 3) for index in range(count)]


def test_random_records():
    random, fast = Random(1), 0
    for _ in range(400):
        records = [random_record(random) for _ in range(random.choice((0, 1, 1, 2, 5)))]
        transaction = random.choice((None, None, None, TransactionContext(5, 1)))
        arguments = records, NOW_MS, random.choice((0, 0, 0, 3)), random.choice((None, 100, 300, 10**6)), transaction
        expected, found = list(build_batches(*arguments)), batches_of(*arguments)
        fast += isinstance(found, tuple)
        assert list(found) == expected
    assert fast > 40 or native is None


@pytest.mark.parametrize(("version", "has_header"), [(1, True), (3, True), (4, False)])
def test_the_topic_id_is_in_a_header_unless_the_value_has_it(version, has_header):
    topic_id = Uuid(b"i" * 16)
    records = [CoordinatorRecord(OffsetCommitKey(), OffsetCommitValue(topic_id=topic_id), version)]
    ((_, batch),) = general = list(build_batches(records, NOW_MS, 0, None, None))
    assert list(batches_of(records, NOW_MS, 0, None)) == general
    ((record,),) = (each.records() for each in iter_batches(batch))
    assert record.headers == [("topicId", topic_id)] * has_header


def test_every_size_limit_around_one_batch():
    records = offsets(70)  # From the 65th record on, the offset delta has two bytes.
    for size_max in range(5000, 7000, 7):
        arguments = records, NOW_MS, 0, size_max, None
        assert list(build_batches(*arguments)) == list(batches_of(*arguments))


@pytest.mark.parametrize("field", ["group", "metadata"])
def test_a_string_that_is_too_long(field):
    list(batches_of(offsets(1), NOW_MS, 0, None))
    with pytest.raises(EncodeError):
        list(batches_of(offsets(1, **{field: "x" * 2**15}), NOW_MS, 0, None))
