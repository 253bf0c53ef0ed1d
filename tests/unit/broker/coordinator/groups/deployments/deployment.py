"""An application's consumers and the real group coordinator in virtual time, with the changes that a team makes."""

from __future__ import annotations

import logging
import random
from collections import Counter

from broker.coordinator.groups.classic.classic_group import ClassicGroup
from broker.coordinator.groups.group_coordinator import GroupCoordinator
from broker.environment.refusals import PERIOD_S, RefusalTable
from broker.environment.retention_clock import RetentionClock
from broker.environment.safeguards import Safeguards
from protocol.errors import ErrorCode
from protocol.extensions.log_recovery import Loss
from tests.support.coordinator_log import SequentialRandom
from tests.unit.broker.coordinator.groups.bench import GROUP, PARTITION, Bench, is_parked
from tests.unit.broker.coordinator.groups.deployments.consumers import CONSUMERS, COOPERATIVE
from tests.unit.broker.coordinator.groups.deployments.records import RETENTION_S, Records

logger = logging.getLogger(__name__)

SUPERVISOR_S = 20
"""How long after a fatal error a process is started again."""
QUIET_S = 60
SETTLE_MAX_S = 1200


class Deployment:
    """Each consumer runs in a numbered slot, as the pods of a StatefulSet do. A slot has one process at a time."""

    def __init__(self, seed=0):
        self.bench = Bench(offsets_retention_ms=RETENTION_S * 1000, offsets_retention_check_interval_ms=5000)
        self.records = Records(self)
        self.now_s = 0
        self.settings = {}
        self.running = {}
        self.by_member_id = {}
        self.rejections = []
        """The fatal errors that the members deserved, with their slots."""
        self.highest_epoch = 0
        """The highest generation or epoch that the group has had."""
        self._by_name = {}
        self._random = random.Random(seed)
        self._ids = SequentialRandom()
        self._start_at_s = {}
        self._paused_until_s = {}
        self._load_at_s = 0
        self._replicate_at_s = 0
        self._rebalanced_s = 0
        self._earlier_members = []
        self._replace_coordinator()

    def _replace_coordinator(self):
        bench = self.bench
        bench.coordinator = GroupCoordinator(
            bench.settings,
            bench.log,
            bench.time,
            bench.time,
            self._ids,
            lambda: bench.image,
            bench.share_state.later,
            RetentionClock(bench.time, Safeguards()),
            bench.losses,
            bench.find_empty,
            RefusalTable(bench.time.monotonic, lambda: PERIOD_S),
        )
        bench.coordinator.startup(1)

    def _log(self, text):
        logger.warning("%4d s: %s", self.now_s, text)  # pytest shows warnings after a failure.

    # ---- changes

    def deploy(self, slot, settings, *, down_s=0, is_killed=False):
        """Starts a consumer with these settings, after the slot's earlier one has stopped."""
        self.remove(slot, is_killed=is_killed)
        self.settings[slot] = settings
        self._start_at_s[slot] = self.now_s + down_s

    def restart(self, slot, **changes):
        self.deploy(slot, self.settings[slot]._replace(**changes))

    def remove(self, slot, *, is_killed=False):
        consumer = self.running.pop(slot, None)
        if consumer is not None:
            self._log(f"{consumer.name} {'is killed' if is_killed else 'stops'}")
            if not is_killed:
                consumer.stop()
        for by_slot in (self.settings, self._start_at_s, self._paused_until_s):
            by_slot.pop(slot, None)

    def resubscribe(self, slot, topics):
        """Changes the topics of a consumer without a restart."""
        consumer = self.running.get(slot)
        if consumer is not None and consumer.settings.protocol != "assign":
            self._log(f"{consumer.name} subscribes to {topics}")
            self.settings[slot] = consumer.settings._replace(topics=topics, pattern=None)
            consumer.resubscribe(self.settings[slot])

    def pause(self, slot, duration_s):
        if slot in self.running:
            self._log(f"{self.running[slot].name} is paused for {duration_s} s")
            self._paused_until_s[slot] = self.now_s + duration_s
            self.running[slot].may_be_removed = True

    def add_partitions(self, topic, count=2):
        before = len(self.list_partitions([topic]))
        self._log(f"{topic} grows from {before} to {before + count} partitions")
        self.records.on_partitions_added(topic, range(before, before + count), topic in self._find_read_topics())
        self.bench.create_topic(topic, before + count, self._find_leader_epoch(topic))
        if before:
            self.bench.coordinator.on_partitions_added()
        else:
            self.bench.coordinator.on_topics_created(self.bench.image.offset)

    def _find_leader_epoch(self, name):
        topics = self.bench.image.topics
        topic = topics.by_name.get(name)
        return topics.first_leader_epoch(name) if topic is None else topic.partitions[0].leader_epoch

    def delete_topic(self, name):
        if (topic := self.bench.image.topics.by_name.get(name)) is not None:
            self._log(f"{name} is deleted")
            self.records.on_topic_deleted(name)
            self.bench.delete_topic(name)
            self.bench.losses.by_topic.pop(name, None)
            self.bench.coordinator.on_topics_deleted([(name, topic.id)])

    def crash(self, down_s=1):
        """Restarts the cluster, which has lost no record, but cannot prove that."""
        self._log("the cluster crashes")
        self.move_coordinator(down_s, is_restart=True)
        bench, epochs = self.bench, {}
        bench.losses.latest_ms = bench.time.wall_ms()
        for name, topic in bench.image.topics.by_name.items():
            epoch, losses = self._find_leader_epoch(name) + 1, bench.losses.by_topic.setdefault(name, {})
            bench.create_topic(name, len(topic.partitions), epoch)
            for index in topic.partitions:
                end, epochs[name, index] = self.records.end_of((name, index)), epoch
                loss = Loss(leader_epoch=epoch, end_offset=end, time_ms=bench.losses.latest_ms)
                losses[index] = (*losses.get(index, ()), loss)
        self.records.on_crash(epochs)

    def move_coordinator(self, down_s=1, *, is_restart=False):
        """Loses the records that are not replicated. A broker that restarts also forgets what it has seen."""
        self._log(f"the coordinator {'restarts' if is_restart else 'moves'}, which takes {down_s} s")
        bench = self.bench
        bench.leader_epoch += 1
        bench.coordinator.on_resignation(0, bench.leader_epoch)
        bench.log.truncate(PARTITION, bench.log.partition(PARTITION).high_watermark)
        bench.log.is_held = False
        self._load_at_s = self.now_s + down_s
        self.records.on_coordinator_moved()
        if is_restart:
            self._replace_coordinator()
            self.records.forget_unstored_promises()

    def delay_replication(self, duration_s):
        if self._load_at_s is None and not self.bench.log.is_held:
            self._log(f"replication stalls for {duration_s} s")
            self.bench.log.is_held = True
            self._replicate_at_s = self.now_s + duration_s

    # ---- time

    async def run(self, duration_s):
        for _ in range(duration_s):
            await self._tick()

    async def _tick(self):
        bench = self.bench
        if self._load_at_s is not None and self.now_s >= self._load_at_s:
            self._load_at_s = None
            await bench.start()
        if bench.log.is_held and self.now_s >= self._replicate_at_s:
            bench.log.is_held = False
            bench.log.advance(PARTITION)
        for slot in [slot for slot, at_s in self._start_at_s.items() if at_s <= self.now_s]:
            self._start(slot)
        for slot in self._random.sample(sorted(self.running), len(self.running)):
            if self._paused_until_s.get(slot, 0) <= self.now_s:
                self.running[slot].poll()
        self._earlier_members = self._list_members()
        self._check_single_owners()
        self._check_joins()
        self._run_timers()
        self.now_s += 1
        self.records.on_tick(self._find_read_topics(), self._load_at_s is None and not bench.log.is_held)

    def _run_timers(self):
        """Lets a second pass. If a rebalance begins although no member is removed, the coordinator has forced it."""
        group, before = self._find_group(), self.find_progress()
        members = set(group.members) if isinstance(group, ClassicGroup) else None
        self.bench.time.pass_ms(1000)
        if members and members == group.members.keys() and before[0] != group.state_name == "PreparingRebalance":
            self._log(f"the coordinator forces a rebalance: {group.last_rebalance[1]}")
            if not all(each.settings.assignors == (COOPERATIVE,) for each in self._earlier_members):
                self.records.on_forced_rebalance(self._earlier_members)
        if (after := self.find_progress()) is not None:
            self.highest_epoch = max(self.highest_epoch, after[1])

    def _start(self, slot):
        del self._start_at_s[slot]
        settings, name = self.settings[slot], f"c{slot}.{len(self._by_name)}"
        self._log(f"{name} starts: {settings._replace(library=settings.library.name)}")
        self.running[slot] = self._by_name[name] = CONSUMERS[settings.protocol](self, name, settings)

    async def settle(self):
        """Runs until each subscribed partition has had exactly one owner, without a rebalance, for QUIET_S seconds."""
        self._log("the changes have stopped")
        self._rebalanced_s, deadline_s = self.now_s, self.now_s + SETTLE_MAX_S
        while self.now_s < deadline_s:
            await self.run(10)
            if self.now_s - self._rebalanced_s >= QUIET_S and not self._find_wrong_owners():
                self.bench.assert_log_says_the_same()
                return
        assert self.now_s - self._rebalanced_s >= QUIET_S, "the group keeps rebalancing"
        raise AssertionError(f"partitions have not exactly one owner: {self._find_wrong_owners()}")

    # ---- what the consumers report

    def note_rebalance(self):
        self._rebalanced_s = self.now_s

    def on_removed(self, consumer):
        assert consumer.may_be_removed, f"a member is removed although it sends heartbeats: {consumer.name}"

    def on_fatal_error(self, consumer, error):
        self._log(f"{consumer.name} fails with {error.name}")
        assert self._is_deserved(consumer, error), f"a compatible member gets {error.name}: {consumer.name}"
        slot = next(slot for slot, each in self.running.items() if each is consumer)
        self.rejections.append((slot, error))
        self.deploy(slot, consumer.settings, down_s=SUPERVISOR_S, is_killed=True)

    def _is_deserved(self, consumer, error):
        """Whether the consumer's settings conflict with those of another member, which may be a stopped process."""
        others = {*self._earlier_members, *self._list_members()} - {consumer}
        instance_id = consumer.settings.instance_id
        predecessors = {each for each in others if instance_id and each.settings.instance_id == instance_id}
        if error == ErrorCode.UNRELEASED_INSTANCE_ID:
            return any(each.settings.protocol == "consumer" and not each.has_left for each in predecessors)
        lists = [each.settings.assignors for each in others - predecessors if each.settings.protocol == "classic"]
        is_shared = any(all(name in each for each in lists) for name in consumer.settings.assignors)
        return error == ErrorCode.INCONSISTENT_GROUP_PROTOCOL and not is_shared

    # ---- the state

    def list_partitions(self, names):
        topics = self.bench.image.topics.by_name
        return {(name, index) for name in names if name in topics for index in topics[name].partitions}

    def _find_group(self):
        return next((shard.groups.get(GROUP) for shard in self.bench.coordinator.active_shards()), None)

    def find_progress(self):
        """Returns the group's state, and its generation or epoch."""
        if (group := self._find_group()) is None:
            return None
        return group.state_name, group.generation_id if isinstance(group, ClassicGroup) else group.epoch

    def lacks_assignor(self, consumer, name):
        """Whether a member other than the consumer and its predecessor does not support the assignor."""
        others = [each for each in self._list_members() if each.name.split(".")[0] != consumer.name.split(".")[0]]
        return any(name not in each.settings.assignors for each in others)

    def _list_members(self):
        """Returns the processes that the coordinator takes for members."""
        members = () if (group := self._find_group()) is None else group.members.values()
        return [self.by_member_id.get(each.member_id) or self._by_name[each.client_id] for each in members]

    def _list_subscribers(self):
        return [each for each in self.running.values() if each.settings.protocol != "assign"]

    def _find_read_topics(self):
        readers = [each for each in self._list_subscribers() if not each.may_be_removed]
        return {topic for each in readers for topic in each.topics if any(name == topic for name, _ in each.positions)}

    def _check_single_owners(self):
        members = [each for each in self._list_subscribers() if not each.may_be_removed]
        owned = [(each, member.topic_ids[each]) for member in members for each in member.positions]
        owned = [each for each, topic_id in owned if topic_id and topic_id == self.records.find_topic_id(each)]
        assert len(owned) == len(set(owned)), f"a partition has two owners: {sorted(owned)}"

    def _check_joins(self):
        """A JoinGroup may wait only for the log, or as a member's part in a rebalance."""
        for each in () if self.bench.log.is_held else self.running.values():
            if each.settings.protocol == "classic" and is_parked(each.join_answer):
                assert each in self._earlier_members, f"a join waits for another join: {each.name}"

    def _find_wrong_owners(self):
        """Returns the number of owners of each subscribed partition that has not exactly one."""
        members = self._list_subscribers()
        owners = Counter(partition for each in members for partition in each.positions if partition[0] in each.topics)
        topics = {topic for each in members for topic in each.topics}
        allowed = (0, 1) if self._may_lack_owners(members, topics) else (1,)
        return {each: owners[each] for each in sorted(self.list_partitions(topics)) if owners[each] not in allowed}

    def _may_lack_owners(self, members, topics):
        """Whether the leader assigns nothing, or misses new partitions in a group that a rebalance would harm."""
        if not members or not isinstance(self._find_group(), ClassicGroup):
            return False
        settings = members[0].settings
        if settings.library.needs_all_topics and not topics <= self.bench.image.topics.by_name.keys():
            return True
        is_watched = any(topics <= each.watched.keys() for each in members)
        is_eager = any(each.settings.assignors != (COOPERATIVE,) for each in members)
        return settings.offsets != "commit" and is_eager and not is_watched and any(each.positions for each in members)
