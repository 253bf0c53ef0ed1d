"""One run of the simulator: a cluster, its clients, random faults, and the checkers.

`World(seed).run()` has these phases: start, load under faults, the end of all faults, recovery, and the final checks.
The result lists the events and has a hash of the whole trace.
"""

from __future__ import annotations

import asyncio
import hashlib
import random
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import Any, Final
from unittest.mock import patch

from broker.metadata.image import ConfigResourceType
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.errors import ErrorCode
from protocol.features import ELIGIBLE_LEADER_REPLICAS_VERSION
from protocol.ids import Uuid, uuid_to_string
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from protocol.topic_names import is_internal
from tests.faults.simulation.check import Check, running
from tests.faults.simulation.check_backup import BackupCheck
from tests.faults.simulation.check_comparison import ComparisonCheck
from tests.faults.simulation.check_consumers import ConsumerCheck
from tests.faults.simulation.check_files import FileCheck
from tests.faults.simulation.check_groups import EpochHistory, GroupCheck, GroupHistory
from tests.faults.simulation.check_health import HealthCheck
from tests.faults.simulation.check_holes import HoleCheck
from tests.faults.simulation.check_images import ImageCheck
from tests.faults.simulation.check_kept_records import KeptRecordsCheck
from tests.faults.simulation.check_log_owner import LogOwnerCheck
from tests.faults.simulation.check_offsets import OffsetCheck
from tests.faults.simulation.check_proven_backup import ProvenBackupCheck
from tests.faults.simulation.check_queues import QueueCheck
from tests.faults.simulation.check_raft import RaftCheck
from tests.faults.simulation.check_records import RecordCheck
from tests.faults.simulation.check_replicas import ReplicaCheck
from tests.faults.simulation.check_tables import TableCheck
from tests.faults.simulation.check_tiering import TieringCheck
from tests.faults.simulation.check_topics import TopicCheck
from tests.faults.simulation.check_transactional import CopyCheck, TransactionCheck
from tests.faults.simulation.clients import TOPIC, Client, Consumer, PipeliningProducer, Producer, alter_configs_request
from tests.faults.simulation.committer import Committer
from tests.faults.simulation.consumer_members import ConsumerMember
from tests.faults.simulation.copiers import COPIES, CopierLineage
from tests.faults.simulation.group_member import SESSION_S, GroupMember
from tests.faults.simulation.loop import StuckError, VirtualLoop
from tests.faults.simulation.machine import Machine, MachineRandom
from tests.faults.simulation.members import Member
from tests.faults.simulation.network import Network
from tests.faults.simulation.object_store import LATE_S, SimulatedStore
from tests.faults.simulation.plan import (
    BACKUP_PREFIX,
    CLIENTS_PORT,
    FOCUSED,
    QUIET_PRODUCERS,
    REPLICATION_PORT,
    STORE_PREFIX,
    Plan,
    counts_for,
    plan_of,
)
from tests.faults.simulation.queue_history import QueueHistory
from tests.faults.simulation.quiet_producers import (
    PRICES,
    PRICES_CONFIGS,
    PipeliningProducers,
    QuietProducers,
    hiding_producers,
)
from tests.faults.simulation.recovery_faults import RecoveryFaults
from tests.faults.simulation.recreator import PipeliningRecreator, Recreator
from tests.faults.simulation.register import Register, Violation
from tests.faults.simulation.resumer import Resumer
from tests.faults.simulation.stable_reads import StableReader
from tests.faults.simulation.static_members import StaticMember
from tests.faults.simulation.table_history import TableHistory
from tests.faults.simulation.tables import TABLE, TABLE_PARTITIONS, TableLineage, TableReader
from tests.faults.simulation.tiered_clients import ExpiringRecreator, LateStableReader, Rereader
from tests.faults.simulation.transaction_recorder import Recorder
from tests.faults.simulation.transactors import LEDGER, TransactorLineage
from tests.faults.simulation.workers import DEAD_LETTERS, LOCK_S, QUEUE, QUEUE_PROPERTIES, Worker, settings_request
from tests.support.small_index_pages import small_index_pages

CLUSTER_ID: Final = "c2ltdWxhdGVkLWNsdXN0"
LEDGER_PARTITIONS: Final = 2
INTERNAL_TOPICS: Final = {GROUP_METADATA_TOPIC: 2, TRANSACTION_STATE_TOPIC: 2}
"""With their partition counts."""
TICK_S: Final = 0.1
START_S: Final = 60.0
STEPS_MAX: Final = 10_000_000
DIRECTORIES: Final = ("/disk/data", "/disk/more")

PROPERTIES: Final = {
    "controller.listener.names": "CONTROLLER",
    "group.initial.rebalance.delay.ms": "0",
    "metrics.port": "-1",
    "group.min.session.timeout.ms": "1000",
    "group.consumer.min.session.timeout.ms": "1000",
    "group.consumer.session.timeout.ms": str(int(SESSION_S * 1000)),
    "group.consumer.min.heartbeat.interval.ms": "500",
    "group.consumer.heartbeat.interval.ms": "500",
    "group.consumer.assignment.interval.ms": "100",
    "offsets.topic.num.partitions": str(INTERNAL_TOPICS[GROUP_METADATA_TOPIC]),
    "transaction.state.log.num.partitions": str(INTERNAL_TOPICS[TRANSACTION_STATE_TOPIC]),
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
    "log.segment.delete.delay.ms": "1000",
    "barnabas.scrub.interval.ms": "10000",
    "log.index.interval.bytes": "512",
    "controller.quorum.election.timeout.ms": "500",
    "controller.quorum.fetch.timeout.ms": "1000",
    "controller.quorum.election.backoff.max.ms": "200",
    "controller.quorum.retry.backoff.ms": "60",
    "broker.session.timeout.ms": "3000",
    "broker.heartbeat.interval.ms": "800",
    "replica.lag.time.max.ms": "3000",
    "replica.fetch.wait.max.ms": "1000",
    "metadata.max.idle.interval.ms": "2000",
    "metadata.log.max.record.bytes.between.snapshots": "6000",
    "metadata.log.segment.bytes": "8388608",
}

TIERING: Final = {
    "barnabas.tiered.url": f"s3://{STORE_PREFIX}",
    "barnabas.tiered.failed.copy.delete.delay.ms": str(int(LATE_S + 6) * 1000),
    "remote.log.manager.task.interval.ms": "500",
    "log.retention.check.interval.ms": "700",
    "log.initial.task.delay.ms": "0",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "2",
    "rsm.config.fetch.chunk.cache.size": "32768",
}
"""The delay covers late writes, and clocks that differ."""
TIERED_TOPIC: Final = {"remote.storage.enable": "true", "local.retention.bytes": "1"}
TIERED_SEGMENT_BYTES: Final = {TOPIC: 8192, LEDGER: 1024}

CLEANING: Final = {
    "log.cleaner.backoff.ms": "300",
    "log.cleaner.min.cleanable.ratio": "0.1",
    "log.cleaner.dedupe.buffer.size": "2097152",
    "log.roll.ms": "2000",
}
"""So that logs of a few seconds are cleaned, those of coordinators too."""
DELETIONS_STAY_MS: Final = {True: 86_400_000, False: 10_000}
"""By `Plan.keeps_deletions`. The shorter time is more than any fault keeps a replica from reading."""


@dataclass
class Result:
    seed: int
    trace: str
    virtual_s: float
    steps: int
    violations: list[str]
    counts: Counter[str] = field(default_factory=Counter)
    nodes: int = 0

    @property
    def is_good(self) -> bool:
        return not self.violations

    def meets_floor(self) -> bool:
        """Whether this run had enough of each event to count."""
        return all(self.counts[name] >= least for name, least in counts_for(self.seed).items())


class World:
    def __init__(self, seed: int, plan: Plan | None = None, *, log: Callable[[str], None] | None = None) -> None:
        self.seed = seed
        self.rng = random.Random(seed)
        self.plan = plan or plan_of(seed, self.rng)
        self.loop = VirtualLoop()
        self._hash = hashlib.blake2b(digest_size=8)
        self._log = log
        self.counts: Counter[str] = Counter()
        self.network = Network(self.loop, random.Random(seed + 1))
        self.loop.network = self.network
        self.loop.steps_max = STEPS_MAX
        self.store = SimulatedStore(self.loop, random.Random(seed + 2), self.counts)
        self.register = Register(self.trace, self.say)
        self.partitions = _partitions(self.plan)
        """The partition counts of the permanent topics."""
        self.machines: list[Machine] = []
        self.clients: list[Client] = []
        self.producers: list[Producer] = []
        self.quiet_producers: list[QuietProducers] = []
        self.consumers: list[Consumer] = []
        self.rereaders: list[Rereader] = []
        self.committers: list[Committer] = []
        self.members: list[GroupMember] = []
        self.static_members: list[StaticMember] = []
        self.recreators: list[Recreator] = []
        self.resumers: list[Resumer] = []
        self.workers: list[Worker] = []
        self.queue_history = QueueHistory(self.violation, LOCK_S * (1 - self.plan.drift))
        self.uses_consumer_protocol = seed % 3 == 2 or seed in FOCUSED
        """Whether group members use the consumer protocol instead of the classic one."""
        self._has_both_protocols = self.uses_consumer_protocol and seed % 2 == 0
        """The first member does not know the consumer protocol, so the group changes between both."""
        self.group_history = GroupHistory(self.violation)
        if self.uses_consumer_protocol:
            self.group_history = EpochHistory(self.violation, has_both_protocols=self._has_both_protocols)
        self.transactors: list[TransactorLineage] = []
        self.copiers: list[CopierLineage] = []
        self.tables: list[TableLineage] = []
        self.table_readers: list[TableReader] = []
        self.table_history = TableHistory(keeps_deletions=self.plan.keeps_deletions)
        self.ledger_readers: list[StableReader] = []
        self.copy_readers: list[StableReader] = []
        self.recorder = Recorder()
        self.running: dict[Client, asyncio.Task[None]] = {}
        """The running task of each client."""
        self.is_under_load = False
        """Producers write."""
        self.raft_check = RaftCheck(self)
        self.replica_check = ReplicaCheck(self)
        self.topic_check = TopicCheck(self)
        self.queue_check = QueueCheck(self)
        self.tiering_check = TieringCheck(self)
        self.comparison_check = ComparisonCheck(self)
        self.checks: list[Check] = [
            self.tiering_check,
            self.raft_check,
            self.replica_check,
            ImageCheck(self),
            FileCheck(self),
            HoleCheck(self),
            ConsumerCheck(self),
            RecordCheck(self),
            OffsetCheck(self),
            GroupCheck(self),
            TransactionCheck(self),
            CopyCheck(self),
            TableCheck(self),
            self.topic_check,
            self.queue_check,
        ]
        if self.plan.is_combined:
            self.checks.insert(0, KeptRecordsCheck(self))
        # That check needs a store of its own, and logs without damage.
        self.backup_check = BackupCheck(self) if self.plan.has_backup and not self.plan.is_combined else None
        if self.backup_check is not None:
            self.checks.append(self.backup_check)
            self.store = self.backup_check.store
        self.changed_headers: set[bytes] = set()
        self.disk_damage_times: list[float] = []
        self.proven_check = ProvenBackupCheck(self) if self.plan.has_backup and self.plan.is_combined else None
        if self.proven_check is not None:
            self.checks.append(self.proven_check)
            self.store.lasting_prefix = BACKUP_PREFIX if self.plan.is_backup_damage_lasting else None
        self.health = HealthCheck(self)
        self.faults = RecoveryFaults(self)
        self.loop.set_exception_handler(self._on_loop_error)

    # Events.

    def trace(self, text: str) -> None:
        self._hash.update(f"{self.loop.now:.6f} {text}\n".encode())

    def say(self, text: str) -> None:
        """Like `trace`, for the events that a reader wants to see."""
        self.trace(text)
        if self._log is not None:
            self._log(f"{self.loop.now - 1000:9.3f} {text}")

    def violation(self, text: str) -> None:
        self.register.violation(text)

    def _on_loop_error(self, _: Any, context: dict[str, Any]) -> None:
        message, error = context["message"], context.get("exception")
        if "never retrieved" in message or "destroyed" in message:
            return
        life = self.loop.current
        if life is None or not life.is_dead:
            self.violation(f"{life and life.name}: {message}: {error!r}")

    # The run.

    def run(self) -> Result:
        with self._in_place():
            main = self.loop.create_task(self._main())
            try:
                self.loop.run_until_complete(main)
            except Violation:
                pass
            except StuckError as error:
                self.violation(f"stuck: {error}")
            finally:
                self.trace(f"messages {self.network.messages}")
                for machine in self.machines:
                    self.trace(f"{machine} made {machine.disk.steps} steps in {machine.lives} lives")
                    self.counts["power cuts that lost something"] += machine.lost_writes
                virtual_s = self.loop.now - 1000
                steps = self.loop.steps
                self.running.clear()
                del main
                self.loop.end()
        if self.proven_check is not None and not self.register.violations:
            self.proven_check.after_the_run()
        self.counts["acknowledged"] = len(self.register.acked_values)
        self.counts["read"] = self.register.reads
        violations, nodes = self.register.violations, len(self.machines)
        return Result(self.seed, self._hash.hexdigest(), virtual_s, steps, violations, self.counts, nodes)

    @contextmanager
    def _in_place(self) -> Iterator[None]:
        with ExitStack() as stack:
            stack.enter_context(patch("broker.node.node_listeners.bind_all", self.network.bind_all))
            # Simulated logs and requests are small, and would never reach this code otherwise.
            stack.enter_context(small_index_pages())
            stack.enter_context(patch("broker.api.handlers.fetch_without_session.IDLE_FROM", 1))
            stack.enter_context(hiding_producers(self.seed in QUIET_PRODUCERS and self.seed % 2))
            stack.enter_context(LogOwnerCheck(self).listening())
            stack.enter_context(self.raft_check.listening())
            stack.enter_context(self.replica_check.listening())
            stack.enter_context(self.comparison_check.listening())
            stack.enter_context(self.queue_check.listening())
            for check in (self.backup_check, self.proven_check):
                if check is not None:
                    stack.enter_context(check.listening())
            stack.enter_context(self.tiering_check.listening())
            yield

    async def _main(self) -> None:
        self._make_machines()
        for machine in self.machines:
            machine.start()
        await self._make_topic()
        self._make_clients()
        self.is_under_load = True
        self.loop.at(self.loop.now + TICK_S, self._tick)
        await self.faults.run()
        self.say("faults end")
        self.faults.end()
        await self.health.recover()
        for check in self.checks:
            check.finish()
        if not self.register.violations:
            self.checks = []  # They would all object to the planted record.
            await self.comparison_check.plant_difference()

    def lacks(self) -> list[str]:
        """Returns the planned events that have not happened often enough yet."""
        self.counts["acknowledged"] = len(self.register.acked_values)
        return [name for name, least in self.plan.floor.items() if self.counts[name] < least]

    def _tick(self) -> None:
        if self.plan.has_quiet_producers:
            # After a crash, producers expire by their segment's modification time, which is otherwise the node's start.
            for machine, node in running(self.machines):
                machine.disk.now_ms = node._environment.clock.wall_ms()
        for check in self.checks:
            check.watch()
        if self.register.violations:
            return  # `sleep` ends the run.
        self.loop.at(self.loop.now + TICK_S, self._tick)

    async def sleep(self, seconds: float) -> None:
        """Sleeps in the world's own time; ends the run at the first violation."""
        done = self.loop.create_future()
        self.loop.at(self.loop.now + seconds, lambda: done.set_result(None))
        await done
        if self.register.violations:
            raise Violation(self.register.violations[0])

    # Setup.

    def _make_machines(self) -> None:
        plan = self.plan
        quorum_key, quorum, initial = self._quorum()
        nodes = sorted({*plan.controllers, *plan.brokers})
        for node in nodes:
            roles = [role for role, of in (("broker", plan.brokers), ("controller", plan.controllers)) if node in of]
            host = plan.host_of(node)
            listeners = [f"PLAINTEXT://{host}:{plan.port_of(node, CLIENTS_PORT)}"] if node in plan.brokers else []
            listeners += [f"CONTROLLER://{host}:9093"] if node in plan.controllers else []
            properties = {
                **PROPERTIES,
                "process.roles": ",".join(roles),
                "node.id": str(node),
                "listeners": ",".join(listeners),
                quorum_key: quorum,
                "log.dirs": ",".join(DIRECTORIES[: plan.directories]),
                "barnabas.disk.reserved.bytes": "0",  # A full disk must reach every write.
                "min.insync.replicas": str(plan.min_insync),
                "offsets.topic.replication.factor": str(plan.replication_factor),
                "transaction.state.log.replication.factor": str(plan.replication_factor),
                "transaction.state.log.min.isr": str(plan.min_insync),
                "default.replication.factor": str(plan.replication_factor),
                **(CLEANING if plan.tables or plan.has_quiet_producers else {}),
                **(self._queue_properties() if plan.workers else {}),
                **(self._tiering_properties() if plan.is_tiered else {}),
                **plan.properties,
            }
            rng = random.Random(self.rng.randrange(1 << 60))
            machine = Machine(self.loop, self.network, node, properties, rng, self.violation, host=host)
            if plan.has_replication_listener and node in plan.brokers:
                machine.add_replication_listener(plan.port_of(node, REPLICATION_PORT))
            machine.rate = 1 + self.rng.uniform(-plan.drift, plan.drift)
            machine.store = self.store
            self.machines.append(machine)
            is_left_out = node in plan.controllers[len(plan.controllers) - plan.left_out :]
            is_told = node in plan.controllers and not is_left_out
            levels = {ELIGIBLE_LEADER_REPLICAS_VERSION: int(plan.has_eligible_leaders)}
            machine.format(CLUSTER_ID, levels, initial if is_told else None, is_left_out=is_left_out)

    def _tiering_properties(self) -> dict[str, str]:
        return {
            **TIERING,
            "rlmm.config.remote.log.metadata.topic.replication.factor": str(self.plan.replication_factor),
            "rlmm.config.remote.log.metadata.topic.min.isr": str(self.plan.min_insync),
            "follower.fetch.last.tiered.offset.enable": str(self.seed % 8 < 4).lower(),
        }

    def _queue_properties(self) -> dict[str, str]:
        return {
            **QUEUE_PROPERTIES,
            "share.coordinator.state.topic.num.partitions": str(self.partitions[SHARE_STATE_TOPIC]),
            "share.coordinator.state.topic.replication.factor": str(self.plan.replication_factor),
            "share.coordinator.state.topic.min.isr": str(self.plan.min_insync),
        }

    def _quorum(self) -> tuple[str, str, str | None]:
        """Returns the key that names the voters, its value, and the initial voters of a dynamic quorum."""
        addresses = {node: f"10.0.0.{node}:9093" for node in self.plan.controllers}
        if not self.plan.is_dynamic:
            return "controller.quorum.voters", ",".join(f"{node}@{at}" for node, at in addresses.items()), None
        ids = MachineRandom(self.rng)
        first = self.plan.controllers[: len(self.plan.controllers) - self.plan.left_out]
        initial = [f"{node}@{addresses[node]}:{uuid_to_string(ids.uuid())}" for node in first]
        return "controller.quorum.bootstrap.servers", ",".join(addresses.values()), ",".join(initial)

    @property
    def readers(self) -> tuple[Consumer | StableReader, ...]:
        return (*self.consumers, *self.rereaders, *self.ledger_readers, *self.copy_readers)

    @property
    def writers(self) -> tuple[Client, ...]:
        members = *self.members, *self.static_members
        producers = *self.producers, *self.quiet_producers
        return (*producers, *self.committers, *members, *self.recreators, *self.transactors, *self.tables)

    @property
    def brokers(self) -> list[Machine]:
        return [machine for machine in self.machines if machine.id in self.plan.brokers]

    def on_host_of(self, machine: Machine) -> list[Machine]:
        return [each for each in self.machines if each.host == machine.host]

    async def _make_topic(self) -> None:
        plan = self.plan
        admin = self.client("admin", Client)
        done = self.loop.live(admin.life, self._create(admin))
        deadline = self.loop.now + START_S
        while not done.done():
            await self.sleep(0.1)
            if self.loop.now > deadline:
                failures = [each for machine in self.machines for each in machine.start_failures]
                self.violation(f"the cluster of {plan} does not start: {failures}")
                raise Violation
        self.say(f"topic made: {plan}")

    async def _create(self, admin: Client) -> None:
        plan = self.plan
        while plan.cluster_settings:
            request = alter_configs_request(ConfigResourceType.BROKER, "", plan.cluster_settings)
            altered = await admin.ask_any(request, IncrementalAlterConfigsResponse)
            if altered is not None and not altered.responses[0].error_code:
                break
            await admin.pause(0.5)
        configs = {**plan.topic_configs, "min.insync.replicas": str(plan.min_insync)}
        topics = [
            CreateTopicsRequest.CreatableTopic(
                name=topic,
                num_partitions=count,
                replication_factor=plan.replication_factor,
                configs=[
                    CreateTopicsRequest.CreatableTopicConfig(name=name, value=value)
                    for name, value in {**configs, **self._own_configs(topic)}.items()
                ],
            )
            for topic, count in self.partitions.items()
            if not is_internal(topic)
        ]
        while True:
            answer = await admin.ask_any(CreateTopicsRequest(topics=topics, timeout_ms=5000), CreateTopicsResponse)
            if answer is not None and all(
                each.error_code in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS) for each in answer.topics
            ):
                break
            self.say(f"no topics yet: {answer and answer.topics[0].error_message}")
            await admin.pause(0.5)
        # A leader that did not know the group's settings yet would begin at the end of the log.
        while plan.workers and not all(self.queue_check.knows_settings(machine) for machine in self.brokers):
            await admin.ask_any(settings_request(self.rng, plan.queue_settings), IncrementalAlterConfigsResponse)
            await admin.pause(0.5)

    def _own_configs(self, topic: str) -> dict[str, str]:
        if self.plan.is_tiered and topic in TIERED_SEGMENT_BYTES:
            return {**TIERED_TOPIC, "internal.segment.bytes": str(TIERED_SEGMENT_BYTES[topic])}
        if topic == DEAD_LETTERS:
            return {"errors.deadletterqueue.group.enable": "true"}
        if topic == PRICES:
            return PRICES_CONFIGS
        if topic != TABLE:
            return {}
        return {
            "cleanup.policy": "compact",
            "segment.ms": "1000",
            "delete.retention.ms": str(DELETIONS_STAY_MS[self.plan.keeps_deletions]),
        }

    def client(self, name: str, kind: Any, **options: Any) -> Any:
        hosts = [machine.host for machine in self.brokers]
        number = len(self.clients) + 1
        rng = random.Random(self.rng.randrange(1 << 60))
        client = kind(self.loop, name, f"10.0.1.{number}", rng, hosts, **options)
        client.expects_damage = self.plan.is_combined
        client.changed_headers = self.changed_headers
        self.clients.append(client)
        return client

    def _make_clients(self) -> None:
        plan = self.plan
        common = {"register": self.register, "partitions": plan.partitions}
        # In odd seeds they have several batches in flight.
        producer, recreator = (PipeliningProducer, PipeliningRecreator) if self.seed % 2 else (Producer, Recreator)
        for number in range(plan.producers):
            options = {"think_s": plan.think_s, "uses_clock": bool(plan.queue_settings), **common}
            options["age_ms"] = 0 if number else plan.records_age_ms
            self.producers.append(self.client(f"producer{number}", producer, pause_max_s=plan.pause_max_s, **options))
        if plan.has_quiet_producers:
            options = {"counts": self.counts, "age_ms": plan.records_age_ms}
            kind = PipeliningProducers if plan.has_pipelining_producers else QuietProducers
            self.quiet_producers.append(self.client("quiet-producers", kind, **options))
        for number in range(plan.consumers):
            self.consumers.append(self.client(f"consumer{number}", Consumer, **common))
        for number in range(plan.committers):
            self.committers.append(self.client(f"committer{number}", Committer, group=f"group{number}"))
        for number in range(plan.members):
            is_newer = self.uses_consumer_protocol and (number > 0 or not self._has_both_protocols)
            member = ConsumerMember if is_newer else Member
            self.members.append(self.client(f"member{number}", member, history=self.group_history, **common))
        for number in range(plan.workers):
            self.workers.append(
                self.client(f"worker{number}", Worker, group=QUEUE, history=self.queue_history, **common)
            )
        configs = {key: value for key, value in plan.topic_configs.items() if key == "flush.messages"}
        if plan.is_tiered or plan.is_combined:
            self.rereaders.append(self.client("rereader", Rereader, **common))
        if plan.is_tiered:
            recreator, configs = ExpiringRecreator, {**configs, **TIERED_TOPIC}
        replicas = {"replication_factor": plan.replication_factor, "configs": configs}
        for number in range(plan.recreators):
            self.recreators.append(self.client(f"recreator{number}", recreator, register=self.register, **replicas))
        if plan.is_combined:
            options = {"register": self.register, "is_known": self._is_topic_known, **replicas}
            self.resumers.append(self.client("resumer", Resumer, **options))
            self.recreators += self.resumers
        self._make_transactional_clients()
        for number in range(plan.tables):
            options = {"counts": self.counts, "history": self.table_history}
            self.tables.append(self.client(f"table{number}", TableLineage, **options))
        if plan.tables:
            self.table_readers.append(self.client("table-reader", TableReader, history=self.table_history))
        for number in range(plan.static_members):
            options = {"partitions": self.partitions, "violation": self.violation, "counts": self.counts}
            self.static_members.append(self.client(f"static{number}", StaticMember, **options))
        for client in (*self.writers, *self.copiers, *self.workers, *self.readers, *self.table_readers):
            self.running[client] = task = self.loop.live(client.life, client.run())
            task.add_done_callback(self._on_client_done)

    def _is_topic_known(self, topic_id: Uuid) -> bool:
        nodes = (node for machine, node in running(self.brokers, with_damaged=True) if machine.is_started)
        return any(topic_id in node.quorum.cache.image.topics.by_id for node in nodes)

    def _make_transactional_clients(self) -> None:
        plan = self.plan
        for number in range(plan.transactors):
            options = {"counts": self.counts, "recorder": self.recorder, "partitions": LEDGER_PARTITIONS}
            self.transactors.append(self.client(f"transactor{number}", TransactorLineage, **options))
        if plan.transactors:
            options = {"topic": LEDGER, "partitions": LEDGER_PARTITIONS}
            self.ledger_readers.append(self.client("ledger-reader", StableReader, **options))
            if plan.is_tiered:
                self.ledger_readers.append(self.client("late-ledger-reader", LateStableReader, **options))
        for number in range(plan.copiers):
            options = {"counts": self.counts, "partitions": plan.partitions}
            self.copiers.append(self.client(f"copier{number}", CopierLineage, **options))
            options = {"topic": COPIES, "partitions": plan.partitions}
            self.copy_readers.append(self.client(f"copy-reader{number}", StableReader, **options))

    def _on_client_done(self, task: asyncio.Task[None]) -> None:
        error = None if task.cancelled() else task.exception()
        if error is not None:
            self.violation(f"a client failed: {error!r}")


def _partitions(plan: Plan) -> dict[str, int]:
    partitions = {TOPIC: plan.partitions}
    if plan.transactors:
        partitions[LEDGER] = LEDGER_PARTITIONS
    if plan.tables:
        partitions[TABLE] = TABLE_PARTITIONS
    if plan.has_quiet_producers:
        partitions[PRICES] = 1
    if plan.copiers:
        partitions[COPIES] = plan.partitions
    if plan.workers:
        partitions |= {DEAD_LETTERS: 1, SHARE_STATE_TOPIC: 2}
    return {**partitions, **INTERNAL_TOPICS}
