"""Every request of the group and transaction coordinators may be repeated, and a fenced client changes nothing.

Each scenario acts as a client. The response to each of its requests is discarded, and the request is sent again, with
or without a restart of the coordinator in between. The scenario must end as it does without losses.
"""

import asyncio

import msgspec
import pytest

from protocol import apis
from protocol.errors import ErrorCode
from protocol.messages.produce import ProduceRequest
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.requests_in_memory import create
from tests.support.virtual_cluster import VirtualCluster

SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "group.streams.initial.rebalance.delay.ms": "0",
    "metadata.max.idle.interval.ms": "0",
}
RETRIABLE = {
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.CONCURRENT_TRANSACTIONS,
    ErrorCode.UNSTABLE_OFFSET_COMMIT,
}
GONE = {ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND}
"""The result of a repeated removal. Clients that leave or delete accept it."""


def errors_of(value):
    if isinstance(value, list):
        return set().union(*map(errors_of, value))
    if not isinstance(value, msgspec.Struct):
        return set()
    fields = msgspec.structs.asdict(value)
    own = {ErrorCode(code) for name, code in fields.items() if name.endswith("error_code") and code}
    return own | errors_of(list(fields.values()))


class LossyClient:
    def __init__(self, cluster, loss):
        self.cluster, self.loss = cluster, loss
        (self.machine,) = cluster.machines

    async def send(self, api, version, **fields):
        """Retries as every client does, and returns the first other response."""
        request = ProduceRequest(**fields) if api == apis.PRODUCE else msgspec.convert(fields, apis.request_class(api))
        for _ in range(200):
            client = await self.cluster.connect(self.machine)
            response = await client.ask(request, version, apis.response_class(api))
            client.close()
            if not errors_of(response) & RETRIABLE:
                return response
            await asyncio.sleep(0.05)
        raise AssertionError(response)

    async def ask(self, api, version, accepted=frozenset(), **fields):
        assert errors_of(await self.send(api, version, **fields)) <= accepted - GONE
        if self.loss == "restart":
            await self.cluster.stop(self.machine)
            await self.cluster.start(self.machine)
        response = await self.send(api, version, **fields)
        assert errors_of(response) <= accepted, response
        return response

    async def assert_refused(self, api, version, **fields):
        await asyncio.sleep(0.5)
        before = self._log_ends()
        response = await self.send(api, version, **fields)
        await asyncio.sleep(0.5)
        assert errors_of(response), response
        assert self._log_ends() == before, f"{apis.APIS[api].name} was refused, and has written"

    def _log_ends(self):
        return {each.topic_partition: each.log.log_end_offset for each in self.machine.node.broker.replicas}

    async def committed(self):
        topics = [{"name": "orders", "partition_indexes": [0]}]
        response = await self.ask(apis.OFFSET_FETCH, 7, group_id="g", topics=topics, require_stable=True)
        return response.topics[0].partitions[0].committed_offset


def offsets(offset):
    return [{"name": "orders", "partitions": [{"partition_index": 0, "committed_offset": offset}]}]


def with_losses(scenario):
    @pytest.mark.parametrize("loss", ["response", pytest.param("restart", marks=pytest.mark.extended)])
    def test(loss):
        cluster = VirtualCluster(1, SETTINGS)

        async def run():
            client = LossyClient(cluster, loss)
            await create(await cluster.connect(client.machine), "orders", {}, 2)
            for key_type in (0, 1):
                await client.send(apis.FIND_COORDINATOR, 3, key="g", key_type=key_type)
            await scenario(client)

        cluster.run(run)

    return test


async def init_producer(client, **expected):
    request = {"transactional_id": "t", "transaction_timeout_ms": 600_000, **expected}
    return identity_of(await client.ask(apis.INIT_PRODUCER_ID, 4, **request))


def identity_of(response):
    return {"producer_id": response.producer_id, "producer_epoch": response.producer_epoch}


def transaction_requests(producer, offset, *, has_epoch_bump):
    """Yields the requests of a transaction before its end."""
    batch = build_batch([Record(0, 0, None, b"value")], **producer, base_sequence=0, is_transactional=True)
    partition = ProduceRequest.PartitionProduceData(index=0, records=batch)
    data = [ProduceRequest.TopicProduceData(name="orders", partition_data=[partition])]
    who = {"transactional_id": "t", **producer}
    if not has_epoch_bump:
        added = {"topics": [{"name": "orders", "partitions": [0]}], **who}
        yield apis.ADD_PARTITIONS_TO_TXN, 3, {f"v3_and_below_{key}": value for key, value in added.items()}
        yield apis.ADD_OFFSETS_TO_TXN, 3, {"group_id": "g", **who}
    yield apis.PRODUCE, 11 + has_epoch_bump, {"transactional_id": "t", "acks": -1, "topic_data": data}
    yield apis.TXN_OFFSET_COMMIT, 3 + 2 * has_epoch_bump, {"group_id": "g", "topics": offsets(offset), **who}


async def run_transactions(client, *, has_epoch_bump):
    zombie = await init_producer(client)
    producer = await init_producer(client)
    for offset, is_commit in ((5, True), (9, False)):
        bumped = await init_producer(client, **producer)
        assert bumped["producer_epoch"] == producer["producer_epoch"] + 1
        producer = bumped
        for api, version, fields in transaction_requests(producer, offset, has_epoch_bump=has_epoch_bump):
            await client.ask(api, version, **fields)
        end = {"transactional_id": "t", "committed": is_commit}
        for api, version, fields in transaction_requests(zombie, 77, has_epoch_bump=has_epoch_bump):
            await client.assert_refused(api, version, **fields)
        await client.assert_refused(apis.END_TXN, 3 + 2 * has_epoch_bump, **end, **zombie)
        await client.assert_refused(apis.INIT_PRODUCER_ID, 4, transactional_id="t", transaction_timeout_ms=1, **zombie)
        response = await client.ask(apis.END_TXN, 3 + 2 * has_epoch_bump, **end, **producer)
        if has_epoch_bump:
            assert response.producer_epoch == producer["producer_epoch"] + 1
            producer = identity_of(response)
        assert await client.committed() == 5
    await asyncio.sleep(1)
    assert client.machine.node.broker.replicas.find("orders", 0).log.log_end_offset == 4, "two records and two markers"


@with_losses
async def test_transactions_survive_lost_responses(client):
    await run_transactions(client, has_epoch_bump=True)


@with_losses
async def test_transactions_of_older_clients_survive_lost_responses(client):
    await run_transactions(client, has_epoch_bump=False)


async def commit_and_delete(client, member):
    await client.ask(apis.OFFSET_COMMIT, 9, group_id="g", topics=offsets(3), **member)
    stale = {**member, "generation_id_or_member_epoch": member["generation_id_or_member_epoch"] + 5}
    for wrong in (stale, {**member, "member_id": "another"}):
        await client.assert_refused(apis.OFFSET_COMMIT, 9, group_id="g", topics=offsets(77), **wrong)
    assert await client.committed() == 3


async def delete_group(client):
    topics = [{"name": "orders", "partitions": [{"partition_index": 0}]}]
    await client.ask(apis.OFFSET_DELETE, 0, GONE, group_id="g", topics=topics)
    assert await client.committed() == -1
    await client.ask(apis.DELETE_GROUPS, 2, GONE, groups_names=["g"])
    assert not (await client.ask(apis.LIST_GROUPS, 5)).groups


async def run_classic_group(client, instance_id):
    who = {"group_id": "g", "group_instance_id": instance_id}
    protocols = [{"name": "range", "metadata": b""}]
    join = {"session_timeout_ms": 60_000, "rebalance_timeout_ms": 60_000, "protocol_type": "x", "protocols": protocols}
    joined = await client.ask(apis.JOIN_GROUP, 9, {ErrorCode.MEMBER_ID_REQUIRED}, **who, **join)
    if joined.error_code:
        # A restart forgets a member that has no assignment yet, so it starts over.
        joined = await client.send(apis.JOIN_GROUP, 9, member_id=joined.member_id, **who, **join)
    member = {**who, "member_id": joined.member_id, "generation_id": joined.generation_id}
    assignments = [{"member_id": joined.member_id, "assignment": b"all"}]
    assert (await client.ask(apis.SYNC_GROUP, 3, **member, assignments=assignments)).assignment == b"all"
    rejoined = await client.ask(apis.JOIN_GROUP, 9, member_id=joined.member_id, **who, **join)
    member["generation_id"] = rejoined.generation_id
    assert (await client.ask(apis.SYNC_GROUP, 3, **member, assignments=assignments)).assignment == b"all"
    await client.ask(apis.HEARTBEAT, 4, **member)
    await client.assert_refused(apis.SYNC_GROUP, 3, **{**member, "member_id": "another"}, assignments=assignments)
    await client.assert_refused(apis.JOIN_GROUP, 9, member_id="another", **who, **join)
    leaving = {"member_id": joined.member_id, "group_instance_id": instance_id}
    await client.assert_refused(apis.LEAVE_GROUP, 5, group_id="g", members=[{**leaving, "member_id": "another"}])
    await commit_and_delete(client, {**leaving, "generation_id_or_member_epoch": rejoined.generation_id})
    (group,) = (await client.ask(apis.DESCRIBE_GROUPS, 5, groups=["g"])).groups
    assert (group.group_state, len(group.members)) == ("Stable", 1)
    await client.ask(apis.LEAVE_GROUP, 5, GONE, group_id="g", members=[leaving])
    await delete_group(client)


@with_losses
async def test_a_classic_group_survives_lost_responses(client):
    await run_classic_group(client, None)


@with_losses
async def test_a_classic_group_with_a_static_member_survives_lost_responses(client):
    await run_classic_group(client, "first")


class Member:
    """A member of a consumer, share or streams group. It reports its whole state in each heartbeat."""

    def __init__(self, client, api, member_id, instance_id=None):
        self.client, self.api, self.epoch, self.owned = client, api, 0, []
        self.who = {"group_id": "g", "member_id": member_id}
        self.version = int(api != apis.STREAMS_GROUP_HEARTBEAT)
        if instance_id is not None:
            self.who["instance_id"] = instance_id

    @property
    def partitions(self):
        return sorted(number for each in self.owned for number in each["partitions"])

    def state(self):
        if self.api == apis.SHARE_GROUP_HEARTBEAT:
            return {"subscribed_topic_names": ["orders"]}
        if self.api == apis.CONSUMER_GROUP_HEARTBEAT:
            return {
                "subscribed_topic_names": ["orders"],
                "topic_partitions": self.owned,
                "rebalance_timeout_ms": 60_000,
            }
        tasks = {"active_tasks": self.owned, "standby_tasks": [], "warmup_tasks": [], "rebalance_timeout_ms": 60_000}
        topology = {"subtopologies": [{"subtopology_id": "0", "source_topics": ["orders"]}]}
        return {**tasks, "process_id": self.who["member_id"], "topology": None if self.epoch else topology}

    async def heartbeat(self):
        response = await self.client.ask(self.api, self.version, member_epoch=self.epoch, **self.who, **self.state())
        self.epoch = response.member_epoch
        if self.api == apis.STREAMS_GROUP_HEARTBEAT:
            assigned = response.active_tasks
        else:
            assigned = response.assignment and response.assignment.topic_partitions
        if assigned is not None:
            names = ("topic_id", "subtopology_id", "partitions")
            self.owned = [{name: getattr(each, name) for name in names if hasattr(each, name)} for each in assigned]

    async def leave(self, epoch=-1):
        await self.client.ask(self.api, self.version, GONE, member_epoch=epoch, **self.who)


async def until_assigned(members, counts):
    for _ in range(12):
        for member in members:
            await member.heartbeat()
        if [len(each.partitions) for each in members] == counts:
            return
        await asyncio.sleep(1)
    raise AssertionError([each.partitions for each in members])


async def run_group(client, api, instance_id=None):
    first, second = Member(client, api, "first", instance_id), Member(client, api, "second")
    await until_assigned([first], [2])
    await until_assigned([first, second], [1, 1])
    assert first.partitions != second.partitions
    await client.assert_refused(api, first.version, member_epoch=first.epoch + 5, **first.who, **first.state())
    if instance_id is not None:
        await first.leave(-2)
        zombie, first = first, Member(client, api, "successor", instance_id)
        await until_assigned([first], [1])
        for epoch in (zombie.epoch, -1, -2):
            await client.assert_refused(api, zombie.version, member_epoch=epoch, **zombie.who)
    await second.leave()
    await until_assigned([first], [2])
    if api != apis.SHARE_GROUP_HEARTBEAT:
        await commit_and_delete(
            client, {"member_id": first.who["member_id"], "generation_id_or_member_epoch": first.epoch}
        )
    await first.leave()


@with_losses
async def test_a_consumer_group_survives_lost_responses(client):
    await run_group(client, apis.CONSUMER_GROUP_HEARTBEAT, "instance")
    await delete_group(client)


@with_losses
async def test_a_streams_group_survives_lost_responses(client):
    await run_group(client, apis.STREAMS_GROUP_HEARTBEAT, "instance")
    await delete_group(client)


@with_losses
async def test_a_share_group_survives_lost_responses(client):
    await run_group(client, apis.SHARE_GROUP_HEARTBEAT)
    topics = [{"topic_name": "orders", "partitions": [{"partition_index": 0, "start_offset": 0}]}]
    await client.ask(apis.ALTER_SHARE_GROUP_OFFSETS, 0, group_id="g", topics=topics)
    wanted = [{"group_id": "g", "topics": [{"topic_name": "orders", "partitions": [0]}]}]
    (group,) = (await client.ask(apis.DESCRIBE_SHARE_GROUP_OFFSETS, 0, groups=wanted)).groups
    assert group.topics[0].partitions[0].start_offset == 0
    deleted = {"group_id": "g", "topics": [{"topic_name": "orders"}]}
    await client.ask(apis.DELETE_SHARE_GROUP_OFFSETS, 0, {ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}, **deleted)
    await client.ask(apis.DELETE_GROUPS, 2, GONE, groups_names=["g"])
    assert not (await client.ask(apis.LIST_GROUPS, 5)).groups
