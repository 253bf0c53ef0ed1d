"""Clusters with an encrypted backup. A wrong or missing secret is named, and changes nothing in the store."""

import asyncio

import pytest

from config.backup_secret import SECRET_KEY
from storage.backup.opening import open_backup
from storage.remote.location import parse_url
from tests.support.encrypted_backups import ENCRYPTED, OTHER_SECRET, OTHER_SECRET_TEXT, SECRET_TEXT, find_readable
from tests.unit.broker.backup.cluster import URL, BackupCluster
from tests.unit.restore.backups import open_log, records_of, restore_node

pytestmark = pytest.mark.extended

ROOT = "bucket/backup/"
VALUES = [b"salary of Ada", b"salary of Bob"]
SHORT_WINDOW = {"barnabas.backup.interval.ms": "500", "barnabas.backup.window.ms": "8000"}


def run(scenario, size=1, settings=ENCRYPTED):
    cluster = BackupCluster(size, SHORT_WINDOW | settings)
    cluster.run(lambda: scenario(cluster))


async def fill(cluster):
    await cluster.create("payroll", config={"retention.ms": "987654321"})
    for value in VALUES:
        await cluster.produce("payroll", value, key=b"employee")
        await cluster.until_backed_up()


async def stop(cluster, machine):
    machine.ask_to_stop()
    await cluster.until(lambda: not machine.is_alive)


async def restart(cluster, machine, secret, changes=None):
    await stop(cluster, machine)
    machine.properties.pop(SECRET_KEY, None)
    machine.reconfigure(({SECRET_KEY: secret} if secret else {}) | (changes or {}))
    await cluster.start(machine)


def restored_values(cluster):
    return [each.value for each in records_of(open_log(restore_node(cluster.view, force=True)[0], "payroll"))]


@pytest.mark.parametrize("settings", [ENCRYPTED, {}], ids=["encrypted", "plain"])
def test_no_value_or_name_is_readable_in_the_store(settings):
    async def scenario(cluster):
        await fill(cluster)
        texts = {"salary of Ada", "employee", "payroll", "987654321", "10.0.0.1", cluster.chain.latest().cluster_id}
        found = find_readable(cluster.store.view(parse_url(URL)), texts | {SECRET_TEXT})
        assert found == (set() if settings else texts)
        assert SECRET_TEXT not in repr(cluster.chain.latest()) and restored_values(cluster) == VALUES

    run(scenario, 3, settings)


@pytest.mark.parametrize(
    ("first", "then", "message"),
    [
        (SECRET_TEXT, OTHER_SECRET_TEXT, "secret is wrong"),
        (SECRET_TEXT, None, "is encrypted, and its secret"),
        (None, SECRET_TEXT, "needs an empty URL"),
    ],
)
@pytest.mark.parametrize("has_id", [True, pytest.param(False, marks=pytest.mark.long)])
def test_a_wrong_secret_repairs_expires_and_writes_nothing(first, then, message, has_id, caplog):
    async def scenario(cluster):
        (machine,) = cluster.machines
        await fill(cluster)
        await restart(cluster, machine, then)
        if not has_id:
            del cluster.store.objects[f"{ROOT}backup-id"]
        objects = dict(cluster.store.objects)
        await cluster.produce("payroll", b"later")
        await asyncio.sleep(20)
        status = cluster.status()
        assert status.state == "failing" and message in status.reason and not status.check.damage
        await stop(cluster, machine)
        assert cluster.store.objects == objects
        await restart(cluster, machine, first)
        await cluster.until_backed_up()
        assert restored_values(cluster) == [*VALUES, b"later"]

    run(scenario, settings={SECRET_KEY: first} if first else {})
    assert "Keep the disks" in caplog.text and "damaged" not in caplog.text and "repaired" not in caplog.text


def test_a_node_that_lost_its_secret_writes_nothing_to_an_empty_store():
    async def scenario(cluster):
        (machine,) = cluster.machines
        await fill(cluster)
        await restart(cluster, machine, None)
        cluster.store.swap(ROOT, "bucket/empty/")
        await cluster.until(lambda: "was encrypted" in cluster.status().reason)
        await stop(cluster, machine)
        assert not [each for each in cluster.store.objects if "empty" in each]

    run(scenario)


@pytest.mark.parametrize("secret", [None, pytest.param(OTHER_SECRET_TEXT, marks=pytest.mark.long)])
def test_a_broker_with_another_secret_is_named_and_writes_nothing_to_a_new_url(secret):
    async def scenario(cluster):
        first, second, third = cluster.machines
        new_url = {"barnabas.backup.url": "s3://bucket/new"}
        await fill(cluster)
        await restart(cluster, third, SECRET_TEXT, new_url)
        await asyncio.sleep(1)
        await restart(cluster, second, secret, new_url)
        await restart(cluster, first, SECRET_TEXT, new_url)
        await cluster.until(lambda: f"broker 2: its {SECRET_KEY} is not" in cluster.status(first).reason)
        await restart(cluster, second, SECRET_TEXT)
        await cluster.until_backed_up()
        assert not find_readable(cluster.store.view(parse_url("s3://bucket/new")), ["salary", "payroll"])

    run(scenario, 3, {})


@pytest.mark.parametrize("prefix", ["data/", "metadata/", "backup-id"])
@pytest.mark.parametrize("change", ["flip", "plain", pytest.param("other secret", marks=pytest.mark.long)])
def test_changed_objects_are_repaired(prefix, change):
    async def scenario(cluster):
        await fill(cluster)
        raw = cluster.store.view(parse_url(URL))
        for key in cluster.keys(prefix):
            if change == "flip":
                raw.put(key, [raw.get(key)[:-1], bytes([raw.get(key)[-1] ^ 1])])
            else:
                open_backup(raw, None if change == "plain" else OTHER_SECRET).put(key, [cluster.view.get(key)])
        await cluster.produce("payroll", b"later")
        since_ms = cluster.clock.wall_ms()
        await cluster.until(lambda: cluster.status().proven_ms > since_ms + 1000 and cluster.status().state == "ok")
        assert restored_values(cluster) == [*VALUES, b"later"]

    run(scenario)
