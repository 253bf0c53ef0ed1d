"""A bug that lets a replica's role and its log disagree fails an assertion."""

import asyncio

import pytest

from protocol.errors import StorageError
from tests.unit.broker.mini_node import mini_node
from tests.unit.storage.logs import append, new_log


@pytest.fixture
async def leader(tmp_path):
    async with mini_node(tmp_path) as node:
        await node.create_topic("t")
        replica = node.replicas.replica("t", 0)
        yield replica, node.replicas.registration(replica)


async def test_a_leader_keeps_the_records_before_its_epoch(leader):
    replica, registration = leader
    replica.state.leader_epoch_start_offset = 1
    with pytest.raises(AssertionError, match="has truncated"):
        replica.become_leader(registration, 0.0)


async def test_the_role_does_not_change_during_a_write(leader):
    replica, registration = leader
    written = asyncio.Future()
    replica.run_alone(lambda: None, written.set_result)
    with pytest.raises(AssertionError, match="during a write"):
        replica.become_follower(registration)
    await written


async def test_the_offsets_are_checked_unless_the_disk_has_failed(leader):
    replica, registration = leader
    replica.log.high_watermark = 1
    with pytest.raises(AssertionError, match="high_watermark=1"):
        replica.become_follower(registration)
    replica.log.fail(StorageError(replica.log.log_dir, "truncating"))
    replica.become_follower(registration)


async def test_only_a_whole_copy_replaces_the_log(leader):
    replica, _ = leader
    append(replica.log)
    with pytest.raises(AssertionError, match="no copy"):
        replica.replace_log(new_log())
