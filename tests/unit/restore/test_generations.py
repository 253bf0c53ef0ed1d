"""Nodes of different restores reject each other, and a mistaken restore does no lasting harm."""

import asyncio
import copy

import pytest

from broker.network.generations import ORIGINAL, UNKNOWN, OtherGenerationError, check_generation
from broker.node.formatting import FormatOptions, format_directories
from protocol.constants import NO_LEADER
from protocol.errors import ErrorCode
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
from restore.automatic import restore_before_start
from restore.plan import Mode
from tests.support.controller import SeededRandom
from tests.support.requests_in_memory import read_all
from tests.support.virtual_cluster import CLUSTER_ID, DATA
from tests.unit.broker.backup.cluster import BackupCluster, run
from tests.unit.restore.backups import restore_node

pytestmark = pytest.mark.extended


async def lose_disks(*machines, is_formatted=True):
    for machine in machines:
        machine.end(with_power=True)
    await asyncio.sleep(1)
    for machine in machines:
        machine.disk.remove_tree(DATA)
        if is_formatted:
            machine.replace_disk()


def restore_machine(cluster, machine, **options):
    machine.disk.remove_tree(DATA)
    return restore_node(cluster.view, machine.disk, machine._config, force=True, **options)[1]


def topics_of(machine):
    return sorted(machine.node.quorum.cache.image.topics.by_name)


async def set_config(cluster, resource_type, name, key, value):
    change = IncrementalAlterConfigsRequest.AlterableConfig(name=key, value=value)
    resource = IncrementalAlterConfigsRequest.AlterConfigsResource(
        resource_type=resource_type, resource_name=name, configs=[change]
    )
    request = IncrementalAlterConfigsRequest(resources=[resource])
    response = await cluster.ask(cluster.running[0], request, 1, IncrementalAlterConfigsResponse)
    assert not response.responses[0].error_code, response


@pytest.mark.parametrize(("own", "theirs"), [(ORIGINAL, UNKNOWN), (UNKNOWN, "a"), (UNKNOWN, UNKNOWN), ("a", "a")])
def test_only_a_known_other_generation_is_rejected(own, theirs):
    check_generation(own, theirs)
    with pytest.raises(OtherGenerationError, match="the restore b"):
        check_generation(own or ORIGINAL, "b")


def test_a_restored_node_does_not_roll_back_the_running_cluster(caplog):
    @run(3)
    async def scenario(cluster):
        first, _, third = cluster.machines
        await cluster.create("orders")
        await cluster.until_backed_up()
        await lose_disks(third)
        await asyncio.sleep(30)
        plan = restore_machine(cluster, third)
        await cluster.create("later", replicas=2)
        await cluster.produce("later", b"after the restore")
        third.start()
        await asyncio.sleep(30)
        assert topics_of(first) == ["later", "orders"]
        assert not third.is_started
        assert f"has the data of the restore {plan.generation}, and this node that of the original" in caplog.text
        assert (
            f"has the data of the original cluster, and this node that of the restore {plan.generation}" in caplog.text
        )

        # The advice of both messages works.
        await lose_disks(third)
        await cluster.start(third)
        assert topics_of(third) == ["later", "orders"]
        assert f"barnabas.backup.take.over={plan.generation}" in (await cluster.until_state("fenced")).reason
        await set_config(cluster, 4, "", "barnabas.backup.take.over", plan.generation)
        await cluster.until_state("ok")
        await cluster.until_backed_up()
        assert cluster.values("later") == [b"after the restore"]
        await lose_disks(*cluster.machines)
        for machine in cluster.machines:
            restore_machine(cluster, machine)
        await cluster.start(*cluster.machines)
        await cluster.until(lambda: cluster.leader("later"))
        assert await read_all(await cluster.connect(cluster.leader("later")), "later", 0) == [b"after the restore"]

    scenario()


@run(3)
async def test_a_node_of_an_earlier_restore_stays_out_and_a_formatted_one_joins(cluster):
    first, second, third = cluster.machines
    await cluster.create("orders")
    await cluster.until_backed_up()
    await lose_disks(*cluster.machines)
    earlier = [restore_machine(cluster, machine) for machine in cluster.machines]
    later = [restore_machine(cluster, machine) for machine in (first, second)]
    assert earlier[2].generation != later[0].generation
    third.start()
    await cluster.start(first, second)
    await asyncio.sleep(20)
    assert not third.is_started
    await lose_disks(third)
    await cluster.start(third)
    assert third.node.quorum.generation() == later[0].generation


def test_a_restored_broker_that_is_no_controller_does_not_register_with_the_original(caplog):
    cluster = BackupCluster(2)
    controller, broker = cluster.machines
    voters = {"controller.quorum.voters": "1@10.0.0.1:9093"}
    controller.reconfigure(voters)
    broker.reconfigure({"process.roles": "broker", "listeners": "PLAINTEXT://10.0.0.2:9092", **voters})

    async def scenario():
        await cluster.create("orders")
        await cluster.until_backed_up()
        before = controller.node.quorum.cache.image.cluster.brokers[2].incarnation_id
        await lose_disks(broker)
        await asyncio.sleep(30)
        plan = restore_machine(cluster, broker)
        broker.start()
        await asyncio.sleep(30)
        assert controller.node.quorum.cache.image.cluster.brokers[2].incarnation_id == before
        assert f"the node at 10.0.0.2 has the data of the restore {plan.generation}" in caplog.text

    cluster.run(scenario)


@run(3)
async def test_controllers_that_lost_all_disks_create_no_empty_cluster(cluster):
    await cluster.create("orders")
    await cluster.until_backed_up()
    await lose_disks(*cluster.machines)
    for machine in cluster.machines:
        machine.start()
    await asyncio.sleep(8)
    for machine in cluster.machines:
        assert machine.node.quorum.metadata_log.end_offset == 0
        assert "has a backup for `barnabas restore`" in machine.node.why_not_ready()


@pytest.mark.parametrize("has_id_of_voter", [False, True])
def test_a_formatted_voter_of_a_dynamic_quorum_does_not_lead_with_an_empty_log(has_id_of_voter):
    voters = ",".join(f"{each}@10.0.0.{each}:9093:AAAAAAAAAAAAAAAAAAA{'BCD'[each - 1]}AQ" for each in (1, 2, 3))
    cluster = BackupCluster(3)
    first, second, third = cluster.machines

    def leaders():
        partitions = first.node.quorum.cache.image.topics.by_name["orders"].partitions.values()
        return sorted(each.leader for each in partitions)

    async def scenario():
        await cluster.create("orders", 3)
        for partition in range(3):
            await cluster.produce("orders", b"value", (partition,))
        await cluster.until_backed_up()
        await lose_disks(*cluster.machines)
        for machine in cluster.machines:
            servers = "10.0.0.1:9093,10.0.0.2:9093,10.0.0.3:9093"
            machine.reconfigure({"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": servers})
        for machine in (first, second):
            restore_machine(cluster, machine, initial_controllers=voters)
        third.disk.remove_tree(DATA)
        flags = {"initial_controllers": voters} if has_id_of_voter else {"no_initial_controllers": True}
        format_directories(third._config, FormatOptions(CLUSTER_ID, **flags), third.disk, SeededRandom(1), 0)
        await cluster.start(*cluster.machines)
        await asyncio.sleep(30)
        assert leaders() == [NO_LEADER, 1, 2]
        await lose_disks(third, is_formatted=False)
        restore_machine(cluster, third, initial_controllers=voters)
        await asyncio.sleep(20)
        await cluster.start(third)
        await cluster.until(lambda: leaders() == [1, 2, 3])
        for partition in range(3):
            await cluster.until(lambda partition=partition: cluster.leader("orders", partition))
            client = await cluster.connect(cluster.leader("orders", partition))
            assert await read_all(client, "orders", partition) == [b"value"]

    cluster.run(scenario)


async def start_once_without_the_disk(cluster, meanwhile):
    (machine,) = cluster.machines
    await cluster.create("orders")
    await cluster.produce("orders", b"first")
    await cluster.stop(machine)
    machine.disk.on_death, on_death = None, machine.disk.on_death
    real_disk, machine.disk.on_death = copy.deepcopy(machine.disk), on_death
    machine.disk.remove_tree(DATA)
    assert restore_before_start(cluster.view, [machine._config], machine.disk, SeededRandom(1), cluster.clock.wall_ms())
    await cluster.start(machine)
    await cluster.until_backed_up()
    await meanwhile(machine)
    machine.disk = real_disk
    await cluster.start(machine)


@run()
async def test_the_real_disk_takes_the_backup_back_from_an_unused_automatic_restore(cluster):
    await start_once_without_the_disk(cluster, cluster.stop)
    await cluster.produce("orders", b"second")
    await cluster.until_backed_up()
    assert cluster.values("orders") == [b"first", b"second"]
    await cluster.stop(*cluster.machines)
    await cluster.start(*cluster.machines)
    await cluster.until_state("ok")


@run()
async def test_an_automatic_restore_that_received_records_keeps_the_backup_until_the_operator_decides(cluster):
    async def produce_and_stop(machine):
        await cluster.produce("orders", b"only on the restored node")
        await cluster.stop(machine)

    await start_once_without_the_disk(cluster, produce_and_stop)
    await cluster.until_state("fenced")
    restored = cluster.chain.latest()
    await cluster.produce("orders", b"second")
    await set_config(cluster, 4, "", "barnabas.backup.take.over", "another restore")
    await asyncio.sleep(20)
    assert cluster.chain.latest() == restored
    await set_config(cluster, 4, "", "barnabas.backup.take.over", restored.generation)
    await cluster.until_state("ok")
    await cluster.until_backed_up()
    assert cluster.values("orders") == [b"first", b"second"]
    assert cluster.values("orders", number=restored.number) == [b"first", b"only on the restored node"]


@run()
async def test_an_automatic_restore_that_may_still_run_keeps_the_backup(cluster):
    async def crash(machine):
        machine.end(with_power=True)
        await asyncio.sleep(1)

    await start_once_without_the_disk(cluster, crash)
    await cluster.until_state("fenced")


@run(log_retention_check_interval_ms=1000, log_initial_task_delay_ms=0)
async def test_a_read_only_copy_deletes_nothing(cluster):
    (machine,) = cluster.machines
    await cluster.create("orders")
    await cluster.produce("orders", b"value")
    await cluster.stop(machine)
    restore_machine(cluster, machine, mode=Mode.READ_ONLY)
    await cluster.start(machine)
    await cluster.until(lambda: cluster.leader("orders"))
    partition = DeleteRecordsRequest.DeleteRecordsPartition(partition_index=0, offset=-1)
    topic = DeleteRecordsRequest.DeleteRecordsTopic(name="orders", partitions=[partition])
    trimmed = await cluster.ask(machine, DeleteRecordsRequest(topics=[topic]), 2, DeleteRecordsResponse)
    assert trimmed.topics[0].partitions[0].error_code == ErrorCode.POLICY_VIOLATION
    deleted = await cluster.ask(
        machine, DeleteTopicsRequest(topic_names=["orders"], timeout_ms=10_000), 5, DeleteTopicsResponse
    )
    assert deleted.responses[0].error_code == ErrorCode.POLICY_VIOLATION
    await set_config(cluster, 2, "orders", "retention.ms", "1")
    await asyncio.sleep(60)
    assert await read_all(await cluster.connect(machine), "orders", 0) == [b"value"]


@run(3, barnabas_backup_window_ms=100_000)
async def test_a_late_broker_joins_a_restore_whose_point_has_expired(cluster):
    first, second, third = cluster.machines
    await cluster.create("orders", 3)
    for partition in range(3):
        await cluster.produce("orders", b"value", (partition,))
    await cluster.until_backed_up()
    point = cluster.chain.latest().number
    await lose_disks(*cluster.machines, is_formatted=False)
    plan = restore_machine(cluster, first, point=point)
    restore_machine(cluster, second)
    await cluster.start(first, second)
    while cluster.chain.latest().oldest <= point:
        await asyncio.sleep(25)
    await asyncio.sleep(5)
    assert restore_node(cluster.view, third.disk, third._config, point=point)[1] == plan
    await cluster.start(third)
    for partition in range(3):
        await cluster.until(lambda partition=partition: cluster.leader("orders", partition))
        client = await cluster.connect(cluster.leader("orders", partition))
        assert await read_all(client, "orders", partition) == [b"value"]


@pytest.mark.parametrize("is_dedicated", [True, False])
def test_the_only_controller_of_other_brokers_creates_no_empty_cluster(is_dedicated):
    cluster = BackupCluster(2)
    controller, broker = cluster.machines
    voters = {"controller.quorum.voters": "1@10.0.0.1:9093"}
    roles = {"process.roles": "controller", "listeners": "CONTROLLER://10.0.0.1:9093"} if is_dedicated else {}
    controller.reconfigure(roles | voters)
    broker.reconfigure({"process.roles": "broker", "listeners": "PLAINTEXT://10.0.0.2:9092", **voters})

    async def scenario():
        await cluster.until_state("ok", broker)
        await asyncio.sleep(10)
        await lose_disks(controller)
        controller.start()
        await asyncio.sleep(8)
        assert controller.node.quorum.metadata_log.end_offset == 0
        assert "has a backup for `barnabas restore`" in controller.node.why_not_ready()
        assert broker.is_started

    cluster.run(scenario)
