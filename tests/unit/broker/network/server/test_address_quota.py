"""The limit on new connections per second from one address."""

from __future__ import annotations

import asyncio

import pytest

from broker.environment.environment import SystemClock
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, MetadataProvenance
from broker.metadata.publishers import LoaderManifest
from broker.network.server import address_quota
from broker.network.server.address_quota import KEY, AddressQuota
from broker.security.quotas.rates import Windows
from protocol.metadata.configs import ClientQuotaRecord
from tests.support.clock import ManualClock
from tests.support.dns import fake_dns
from tests.support.quotas import quota_record
from tests.support.waiting import until
from tests.unit.broker.network.server.harness import serving


def told(quota: AddressQuota, *records: ClientQuotaRecord) -> AddressQuota:
    delta = MetadataDelta(EMPTY_IMAGE)
    for record in records:
        delta.replay(record)
    quota.on_metadata(delta, delta.apply(MetadataProvenance()), LoaderManifest(is_snapshot=False))
    return quota


def new_quota(clock: ManualClock) -> AddressQuota:
    return AddressQuota(Windows(2, 1000), clock)


def test_an_address_has_its_own_limit_or_that_of_all() -> None:
    clock = ManualClock()
    quota = new_quota(clock)
    assert [quota.throttle_ms("1.1.1.1") for _ in range(99)] == [0] * 99
    told(quota, quota_record(KEY, 2, ip=None), quota_record(KEY, 5, ip="::ffff:2.2.2.2"))
    assert [quota.throttle_ms("1.1.1.1") > 0 for _ in range(4)] == [False, False, True, True]
    assert [quota.throttle_ms("2.2.2.2") > 0 for _ in range(6)] == [False] * 5 + [True]
    clock.now_s += 3
    assert quota.throttle_ms("1.1.1.1") == 0, "those that were closed did not count"


def test_only_so_many_addresses_are_remembered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(address_quota, "TRACKED_MAX", 2)
    quota = told(new_quota(ManualClock()), quota_record(KEY, 1, ip=None))
    for address in ("1", "2", "3"):
        quota.throttle_ms(address)
    assert list(quota._rates) == ["2", "3"]


async def test_names_of_hosts_are_looked_up(monkeypatch: pytest.MonkeyPatch) -> None:
    with fake_dns(monkeypatch) as dns:
        dns.silent.add("a-silent-host")
        quota = AddressQuota(Windows(), SystemClock())
        told(quota, *(quota_record(KEY, 1, ip=name) for name in ("a-silent-host", "localhost", "unknown")))
        await until(lambda: "127.0.0.1" in quota._limits_by_name)
        quota.close()


async def test_one_connection_too_many_is_closed_after_a_pause() -> None:
    async with serving() as harness:
        quota = AddressQuota(Windows(2, 200), SystemClock())
        harness.server._address_quota = told(quota, quota_record(KEY, 5, ip=None))
        first, second = await harness.connect(), await harness.connect()
        for client in (first, second):
            client.send(b"a1")
        assert await first.receive() == b"1"
        begun_s = asyncio.get_running_loop().time()
        assert await second.is_closed()
        assert asyncio.get_running_loop().time() - begun_s >= 0.1
        assert harness.toy.started == [b"a1"]
        assert harness.server.quota.refused == 1
        assert harness.server.connection_count == 1
