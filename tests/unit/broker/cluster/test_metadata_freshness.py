"""A node may rely on its metadata once it has received a record that the controller committed after it asked."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from broker.cluster import metadata_freshness
from broker.cluster.metadata_freshness import MetadataFreshnessCheck
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, ProducerIdsImage
from broker.metadata.publishers import LoaderManifest
from protocol.errors import ApiError, ErrorCode
from tests.support.clock import ManualClock

pytestmark = pytest.mark.virtual_time

BLOCK = 1000


class World:
    """A controller that allocates blocks. Their records arrive at once, or when the test releases them."""

    def __init__(self, refusal: ErrorCode | None = None, *, news_come: bool = True) -> None:
        self.refusal = refusal
        self.news_come = news_come
        self.asked = 0
        self.metadata = MetadataFreshnessCheck(self.new_block, ManualClock())

    async def new_block(self) -> range:
        self.asked += 1
        if self.refusal is not None:
            raise ApiError(self.refusal)
        block = range((self.asked - 1) * BLOCK, self.asked * BLOCK)
        if self.news_come:
            self.hear(block.stop)
        return block

    def hear(self, next_producer_id: int) -> None:
        image = replace(EMPTY_IMAGE, producer_ids=ProducerIdsImage(next_producer_id))
        self.metadata.on_metadata(MetadataDelta(EMPTY_IMAGE), image, LoaderManifest(is_snapshot=False))


async def test_a_commit_by_the_controller_proves_freshness() -> None:
    world = World()
    assert await world.metadata.is_known()
    assert world.asked == 1


@pytest.mark.parametrize("refusal", [ErrorCode.STALE_BROKER_EPOCH, ErrorCode.REQUEST_TIMED_OUT])
async def test_a_refusal_is_no_proof(refusal: ErrorCode) -> None:
    assert not await World(refusal).metadata.is_known()


async def test_metadata_that_arrives_too_late_is_not_considered_fresh(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(metadata_freshness, "TIMEOUT_S", 0.05)
    world = World(news_come=False)
    world.hear(BLOCK - 1)
    assert not await world.metadata.is_known()


async def test_the_check_waits_until_the_metadata_has_arrived() -> None:
    world = World(news_come=False)
    asking = asyncio.create_task(world.metadata.is_known())
    while not world.asked:
        await asyncio.sleep(0)
    world.hear(BLOCK - 1)
    await asyncio.sleep(0)
    assert not asking.done()
    world.hear(BLOCK)
    assert await asking


async def test_concurrent_checks_share_one_request() -> None:
    world = World()
    assert await asyncio.gather(*(world.metadata.is_known() for _ in range(5))) == [True] * 5
    assert world.asked == 1
    assert await world.metadata.is_known()
    assert world.asked == 2


@pytest.mark.parametrize("is_cut_off", [False, True])
async def test_an_earlier_request_proves_nothing_about_now(is_cut_off: bool) -> None:
    world = World(news_come=False)
    earlier = asyncio.create_task(world.metadata.is_known())
    await asyncio.sleep(0.1)
    later = asyncio.gather(*(world.metadata.is_known_now() for _ in range(3)))
    await asyncio.sleep(0.1)
    world.hear(BLOCK)
    world.news_come = not is_cut_off
    assert await earlier
    assert await later == [not is_cut_off] * 3
    assert world.asked == 2
