"""Changing one quota or ACL takes the same work, however many there are, and all can be asked for."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import pytest

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE
from broker.metadata.publishers import LoaderManifest, Publisher
from broker.network.server.address_quota import AddressQuota
from broker.security.authorizer import Authorizer
from broker.security.quotas.rates import Windows
from protocol.ids import Uuid
from protocol.metadata.security import AccessControlEntryRecord
from protocol.schema import Message
from tests.support.clock import ManualClock
from tests.support.quotas import no_quotas, quota_record
from tests.support.work import calls_of

CLOCK = ManualClock()


def acl(number: int) -> AccessControlEntryRecord:
    return AccessControlEntryRecord(
        id=Uuid(number.to_bytes(16, "big")),
        resource_type=2,
        resource_name=f"t{number}",
        pattern_type=3 + number % 2,
        principal=f"User:u{number}",
        host="*",
        operation=3,
        permission_type=3,
    )


@pytest.mark.parametrize(
    ("new_publisher", "record"),
    [
        (lambda: no_quotas(CLOCK), lambda number: quota_record("producer_byte_rate", 1.0, user=f"u{number}")),
        (
            lambda: AddressQuota(Windows(), CLOCK),
            lambda number: quota_record("connection_creation_rate", 1.0, ip=f"10.1.{number // 200}.{number % 200}"),
        ),
        (lambda: Authorizer([], None), acl),
    ],
    ids=["quotas", "addresses", "acls"],
)
async def test_adding_one_entry_takes_the_same_work_at_any_size(
    new_publisher: Callable[[], Publisher], record: Callable[[int], Message]
) -> None:
    calls = []
    for count in (1_000, 3_000):
        publisher, image = new_publisher(), EMPTY_IMAGE
        for numbers in (range(count), [count]):
            delta = MetadataDelta(image)
            for number in numbers:
                delta.replay(record(number))
            image = delta.apply(image.provenance)
            publish = partial(publisher.on_metadata, delta, image, LoaderManifest(is_snapshot=False))
            if len(numbers) > 1:
                work = publish()
                assert work is not None, "it does not take one turn of the loop"
                await work()
            else:
                calls.append(calls_of(publish))
    assert calls[0] == calls[1]
