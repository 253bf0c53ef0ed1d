"""Only one cluster writes to a backup, and a cluster that cannot make one says why."""

import asyncio
import copy
import subprocess
import sys

import msgspec
import pytest
from msgspec.structs import replace

from broker.api.handlers.private_call import _HANDLERS, CLIENT_CALL_BYTES_MAX
from broker.backup.messages import GetMetadataBatch, GetStatus
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.apis import PRIVATE_CALL
from protocol.errors import ErrorCode
from protocol.extensions.files import BACKUP_STORE
from protocol.extensions.private_api import PrivateCallRequest, PrivateCallResponse
from protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from protocol.messages.create_acls import CreateAclsRequest, CreateAclsResponse
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from protocol.records.batch import iter_batches
from storage.backup.state import full_point
from tests.faults.simulation.object_store import _Requests
from tests.support.node import ROOT
from tests.support.snapshot_cluster import keep_history
from tests.support.virtual_cluster import DATA
from tests.unit.broker.backup.cluster import BackupCluster, run

pytestmark = pytest.mark.extended


async def check_refused(cluster, reason):
    """The backup stays as it is, through a clean stop and another start."""
    (machine,) = cluster.machines
    before = dict(cluster.store.objects)
    for number in range(2):
        await cluster.start(machine)
        assert reason in (await cluster.until_state("fenced")).reason
        for index in range(10):
            await cluster.create(f"more-{number}-{index}")
        await cluster.stop(machine)
        assert cluster.store.objects == before


@run()
async def test_an_empty_disk_with_the_same_cluster_id_is_refused(cluster):
    await cluster.create("orders")
    await cluster.stop(*cluster.machines)
    cluster.machines[0].replace_disk()
    await check_refused(cluster, "another copy of this cluster")


@run()
async def test_another_cluster_is_refused(cluster):
    (machine,) = cluster.machines
    await cluster.stop(machine)
    machine._format_options = machine._format_options._replace(cluster_id="b3RoZXItY2x1c3Rlci1pZA")
    machine.replace_disk()
    await check_refused(cluster, "it is the backup of cluster")


async def replace_with_old_copy(cluster):
    (machine,) = cluster.machines
    await cluster.create("orders")
    await cluster.until_backed_up()
    machine.disk.on_death, on_death = None, machine.disk.on_death
    old_disk, machine.disk.on_death = copy.deepcopy(machine.disk), on_death
    await cluster.produce("orders", b"value")
    await cluster.until_backed_up()
    machine.end(with_power=True)
    await asyncio.sleep(1)
    # A copy of a running node may have caught this file later than the logs.
    old_disk.tamper(f"{DATA}/{BACKUP_STORE}", machine.disk.read_bytes(f"{DATA}/{BACKUP_STORE}"))
    machine.disk = old_disk
    old_disk.kill()


@run()
async def test_a_copy_that_lacks_one_record_is_refused_even_after_its_metadata_has_grown(cluster):
    await replace_with_old_copy(cluster)
    await check_refused(cluster, "another copy of this cluster")


SHORT_METADATA = {"metadata_max_retention_bytes": 1, "metadata_log_max_record_bytes_between_snapshots": 1}


async def delete_metadata_log(cluster):
    """Makes retention delete all that the metadata log has now, with records that are no change for the backup."""
    node = cluster.machines[0].node
    end_offset = node.quorum.metadata_log.end_offset
    while node.quorum.metadata_log.start_offset <= end_offset:
        await node.broker._producer_ids.new_block()
        await asyncio.sleep(20)


@run(**SHORT_METADATA)
async def test_an_old_copy_stays_refused_after_its_metadata_log_was_deleted(cluster):
    (machine,) = cluster.machines
    await replace_with_old_copy(cluster)
    await cluster.start(machine)
    for index in range(5):
        await cluster.create(f"other-{index}")
    await delete_metadata_log(cluster)
    await cluster.stop(machine)
    await check_refused(cluster, "before the start of this one's metadata log")


@run(**SHORT_METADATA)
async def test_an_idle_cluster_stays_the_owner_after_its_metadata_log_was_deleted(cluster):
    (machine,) = cluster.machines
    await cluster.until_backed_up()
    await delete_metadata_log(cluster)
    machine.end(with_power=True)
    await asyncio.sleep(1)
    await cluster.start(machine)
    await cluster.until_state("ok")


def damage_metadata(machine):
    """Flips a bit in each batch."""
    directory = machine.node.quorum.metadata_log.directory
    for path in (f"{directory}/{name}" for name in machine.disk.list_dir(directory) if name.endswith(".log")):
        data = bytearray(machine.disk.read_bytes(path))
        for batch in iter_batches(bytes(data)):
            data[batch.position + 42] ^= 1  # The highest timestamp.
        machine.disk.tamper(path, data)


async def repair_metadata_and_crash(cluster, repaired):
    """No point follows the repair, which deletes the record that the last one names."""
    await cluster.create("orders", replicas=1)
    await cluster.until_backed_up()
    for machine in cluster.running:
        machine.node.broker.backup._task.cancel()
    for machine in repaired:
        damage_metadata(machine)
        assert await machine.node.quorum.scrub()
        assert machine.node.quorum.metadata_log.start_offset > cluster.chain.latest().metadata_offset
    for machine in reversed(cluster.running):
        await asyncio.sleep(20)  # The one before is fenced by then.
        machine.end(with_power=False)
    await asyncio.sleep(1)


@run()
async def test_a_node_stays_the_owner_after_a_repair_of_its_metadata(cluster):
    await repair_metadata_and_crash(cluster, cluster.machines)
    await cluster.start(*cluster.machines)
    await cluster.until_state("ok")


@run(3)
async def test_the_log_of_a_broker_that_starts_late_proves_the_ownership(cluster):
    first, second, third = cluster.machines
    await repair_metadata_and_crash(cluster, [first, second])
    first.disk.tamper(f"{DATA}/{BACKUP_STORE}", None)
    await cluster.start(first, second)
    assert "start broker 3" in (await cluster.until_state("fenced")).reason
    await cluster.start(third)
    await cluster.until(lambda: all(cluster.status(each).state == "ok" for each in cluster.machines))
    assert all(each.node.broker.backup.may_change_tiered_storage() for each in cluster.machines)


@run(3)
async def test_the_writer_of_the_last_point_proves_the_ownership_to_a_new_coordinator(cluster):
    first, second, third = cluster.machines
    await cluster.stop(first)
    await repair_metadata_and_crash(cluster, [second, third])
    await cluster.start(first, second, third)
    await cluster.until_state("ok")


@run()
async def test_a_broker_describes_only_intact_batches_and_only_to_its_own_cluster(cluster):
    (machine,) = cluster.machines
    await cluster.until_backed_up()
    backup, point = machine.node.broker.backup, cluster.chain.latest()
    call = GetMetadataBatch(point.metadata_offset, point.incarnations[0])
    assert (await backup._handle(call)).metadata_batch == (point.metadata_epoch, point.metadata_timestamp_ms)
    assert "not registered" in (await backup._handle(replace(call, incarnation=bytes(16)))).error
    earlier = replace(call, offset=0)
    assert (await backup._handle(earlier)).metadata_batch is not None
    damage_metadata(machine)
    assert (await backup._handle(earlier)).metadata_batch is None


@run()
async def test_a_restart_alone_writes_no_point(cluster):
    (machine,) = cluster.machines
    await cluster.create("orders")
    await cluster.produce("orders", b"value")
    await cluster.until_backed_up()
    before = dict(cluster.store.objects)
    machine.end(with_power=True)
    await asyncio.sleep(1)
    await cluster.start(machine)
    await cluster.until_backed_up()
    assert cluster.store.objects == before


@run()
async def test_a_cluster_whose_backup_was_taken_over_is_fenced_and_serves_on(cluster):
    await cluster.create("orders")
    await cluster.until_backed_up()
    state = cluster.chain.state(cluster.chain.latest().number)
    header = replace(state.header, number=state.header.number + 1, generation="restored")
    cluster.chain.append(full_point(replace(state, header=header)))
    await cluster.produce("orders", b"value")
    assert "has taken it over" in (await cluster.until_state("fenced")).reason
    assert not cluster.machines[0].node.broker.backup.may_change_tiered_storage()
    await cluster.produce("orders", b"value")
    await cluster.stop(*cluster.machines)
    assert cluster.chain.latest().generation == "restored"


@run(barnabas_backup_window_ms=60_000)
async def test_a_backup_that_was_deleted_is_made_again(cluster):
    await cluster.create("orders")
    await cluster.produce("orders", b"value")
    await cluster.until_backed_up()
    cluster.view.delete(cluster.keys(""))
    await cluster.until(cluster.chain.latest)
    assert cluster.values("orders") == [b"value"]


def test_a_store_that_ignores_conditional_writes_needs_consent(monkeypatch):
    monkeypatch.setattr(_Requests, "create", lambda self, key, data: self.put(key, (data,)))

    @run()
    async def refused(cluster):
        assert "ignores conditional writes" in (await cluster.until_state("unsupported")).reason
        await cluster.stop(*cluster.machines)
        assert cluster.chain.latest() is None

    @run(barnabas_backup_require_conditional_writes="false")
    async def accepted(cluster):
        await cluster.until_state("ok")

    refused()
    accepted()


def cluster_with(index, url):
    cluster = BackupCluster(3)
    machine = cluster.machines[index]
    machine.reconfigure({"barnabas.backup.url": url})
    return cluster


def test_a_broker_without_the_private_api_is_named():
    for index in (0, 2):
        cluster = cluster_with(index, "")

        async def scenario(cluster=cluster, index=index):
            status = await cluster.until_state("unsupported", cluster.machines[1])
            assert f"broker {index + 1} takes no part in backups: it is Apache Kafka" in status.reason

        cluster.run(scenario)


def test_a_broker_with_another_url_is_named():
    cluster = cluster_with(2, "s3://other/place")

    async def scenario():
        await cluster.until(lambda: "broker 3: its barnabas.backup.url is s3://other/place" in cluster.status().reason)

    cluster.run(scenario)


@run()
async def test_clients_see_the_status_but_not_the_private_api(cluster):
    (machine,) = cluster.machines
    versions = await cluster.ask(machine, ApiVersionsRequest(), 2, ApiVersionsResponse)
    assert PRIVATE_CALL not in [each.api_key for each in versions.api_keys]
    await cluster.until_state("ok")
    keys = ["barnabas.backup.status.state", "barnabas.backup.status.point"]
    resource = DescribeConfigsRequest.DescribeConfigsResource(
        resource_type=4, resource_name="1", configuration_keys=keys
    )
    response = await cluster.ask(machine, DescribeConfigsRequest(resources=[resource]), 4, DescribeConfigsResponse)
    assert [(each.value, each.read_only) for each in response.results[0].configs] == [("ok", True), ("1", True)]


@run(
    authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    allow_everyone_if_no_acl_found="true",
)
async def test_the_private_api_needs_cluster_action(cluster):
    (machine,) = cluster.machines

    async def call(payload):
        return await cluster.ask(machine, PrivateCallRequest(call=payload), 0, PrivateCallResponse)

    assert b"cannot read the request" in (await call(b"garbage")).reply
    creations = [
        CreateAclsRequest.AclCreation(
            resource_type=ResourceType.CLUSTER,
            resource_name="kafka-cluster",
            resource_pattern_type=PatternType.LITERAL,
            principal="User:*",
            host=host,
            operation=operation,
            permission_type=permission,
        )
        for host, operation, permission in (
            ("*", Operation.ALL, Permission.ALLOW),
            ("10.0.1.1", Operation.CLUSTER_ACTION, Permission.DENY),
        )
    ]
    await cluster.ask(machine, CreateAclsRequest(creations=creations), 3, CreateAclsResponse)
    await asyncio.sleep(1)
    series = {"type": "ReadSeries", "resolution": 1, "count": 1}
    others = [GetStatus(), *({"type": each} for each in (*_HANDLERS, "Unknown")), [], {}]
    for payload in (
        b"",
        b"garbage",
        *map(msgspec.msgpack.encode, (*others, series | {"name": "x" * CLIENT_CALL_BYTES_MAX})),
    ):
        response = await call(payload)
        assert (response.error_code, response.reply) == (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, b"")
    assert not (await call(msgspec.msgpack.encode(series))).error_code
    for invalid in ({"resolution": 0}, {"count": "all"}):
        assert (await call(msgspec.msgpack.encode(series | invalid))).error_code == ErrorCode.INVALID_REQUEST


def test_a_node_without_the_setting_imports_no_part_of_the_backup():
    code = """
import sys
from tests.support.virtual_cluster import VirtualCluster
import broker.process.serve, broker.web.metrics.node_samples
cluster = VirtualCluster(1, {})
cluster.run(lambda: cluster.stop(*cluster.machines))
print([name for name in sys.modules if name.startswith(("broker.backup", "storage.backup", "protocol.backup"))])
"""
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True)
    assert done.stdout == "[]\n"


@run()
async def test_an_idle_cluster_notices_within_a_minute_that_its_backup_was_taken_over(cluster):
    await cluster.create("orders")
    await cluster.until_backed_up()
    await asyncio.sleep(20)
    state = cluster.chain.state(cluster.chain.latest().number)
    header = replace(state.header, number=state.header.number + 1, generation="restored")
    cluster.chain.append(full_point(replace(state, header=header)))
    await asyncio.sleep(66)
    assert cluster.status().state == "fenced"
    assert "barnabas.backup.take.over=restored" in cluster.status().reason


@run(3)
async def test_the_backup_continues_only_with_the_history_that_it_has(cluster):
    async def keep(node):
        for machine in cluster.machines:
            machine.end(with_power=True)
        await asyncio.sleep(1)
        keep_history(cluster, [node])
        await cluster.start(*cluster.machines)

    await cluster.create("orders")
    for node in (3, 2):
        await cluster.until_backed_up()
        await keep(node)
        await cluster.produce("orders", b"%d" % node)
    await cluster.until_backed_up()
    assert cluster.values("orders") == [b"3", b"2"]
    await cluster.stop(cluster.machines[2])
    await cluster.produce("orders", b"given up")
    await cluster.until_backed_up()
    await keep(3)
    await cluster.until_state("fenced")
