"""The plan of a run: the size of the cluster, its settings, the load, and the possible faults."""

from __future__ import annotations

import math
import random
from dataclasses import dataclass, field, replace
from typing import Final

from config.backup_secret import SECRET_BYTES, SECRET_KEY, BackupSecret, parse_secret
from tests.faults.simulation.clients import BATCH_MAX, PLENTY
from tests.faults.simulation.quiet_producers import EXPIRY_PROPERTIES


@dataclass(frozen=True)
class Plan:
    """Its `repr` is part of the trace, so a new field that shows there changes the trace of every seed."""

    controllers: tuple[int, ...]
    brokers: tuple[int, ...]
    replication_factor: int
    min_insync: int
    partitions: int
    producers: int
    consumers: int
    committers: int
    """Clients that commit offsets to a group."""
    members: int
    """Of a consumer group that rebalances."""
    recreators: int
    """Clients that repeatedly create and delete a topic."""
    transactors: int
    """Transactional ids under which processes send and poll in transactions."""
    copiers: int
    """Transactional ids of processes that copy exactly once; at most one."""
    tables: int
    """Lineages of writers that keep a table in a compacted topic."""
    keeps_deletions: bool
    """Whether tombstones stay in tables for longer than the run lasts."""
    directories: int
    """Log directories of each node."""
    left_out: int
    """Controllers of a dynamic quorum that are not voters at first."""
    is_dynamic: bool
    """Whether the voters are passed to `format` instead of being in the configuration."""
    think_s: float
    """How long a producer waits at most between two batches for a partition."""
    faults: int
    """The minimum number of faults."""
    calm_s: float
    """At most, between two faults."""
    is_synced: bool
    """Whether all topics have flush.messages=1. If so, the power may fail; otherwise only processes die."""
    drift: float
    has_eligible_leaders: bool = True
    """Whether `eligible.leader.replicas.version` is 1, as in a fresh cluster."""
    workers: int = 0
    """Members of a share group, which takes the topic as a queue."""
    queue_settings: dict[str, str] = field(default_factory=dict)
    """The strict limit, the backoff and the delay of that group."""
    static_members: int = 0
    records_age_ms: int = 0
    """The age of the first producer's timestamps."""
    is_tiered: bool = False
    """Whether the topics of clients are tiered, with small segments and little local retention."""
    is_backup_damage_lasting: bool = field(default=False, repr=False)
    """Whether damaged objects of the backup stay so, until the cluster repairs the backup."""
    is_combined: bool = field(default=False, repr=False)
    """Whether files and objects may be damaged. Such a run has a `Resumer`, and `KeptRecordsCheck` watches it."""
    has_quiet_producers: bool = field(default=False, repr=False)
    has_pipelining_producers: bool = field(default=False, repr=False)
    """Whether the quiet producers are `PipeliningProducers`."""
    has_replication_listener: bool = field(default=False, repr=False)
    shared_hosts: dict[int, int] = field(default_factory=dict, repr=False)
    """The brokers that run on the host of another node, with the id of that node."""
    pause_max_s: float = field(default=math.inf, repr=False)
    """Limits a producer's pauses, which grow to 20 times `think_s` if it pipelines and has written plenty."""
    cluster_settings: dict[str, str] = field(default_factory=dict, repr=False)
    """The dynamic defaults of all brokers, which are set before the first topic is created."""
    floor: dict[str, int] = field(default_factory=dict)
    """Faults continue, up to a limit, until each event has happened this often."""
    kinds: tuple[str, ...] = ()
    """The kinds of faults; empty means all that apply."""
    more_kinds: tuple[str, ...] = ()
    """Faults in addition to all that fit."""
    properties: dict[str, str] = field(default_factory=dict)
    topic_configs: dict[str, str] = field(default_factory=dict)

    def host_of(self, node: int) -> str:
        return f"10.0.0.{self.shared_hosts.get(node, node)}"

    def port_of(self, node: int, usual_port: int) -> int:
        return usual_port + 10 * node * (node in self.shared_hosts)

    @property
    def has_backup(self) -> bool:
        return "barnabas.backup.url" in self.properties

    @property
    def backup_secret(self) -> BackupSecret | None:
        return parse_secret(self.properties[SECRET_KEY]) if SECRET_KEY in self.properties else None


FLOOR: Final = {
    "acknowledged": PLENTY,
    "faults": 5,
    "leader changes": 1,
    "commits": 20,
    "aborts": 2,
    "fencings": 1,
    "coordinator changes": 1,
}
"""The minimum of each event for a run to count."""
OF_SEVERAL_NODES: Final = ("leader changes", "coordinator changes")
"""Events that a single-node cluster cannot have, because no other node could lead."""

FOCUSED: Final = range(1_000_000, 3_000_000)
"""In these seeds a group always uses the consumer protocol, and in every third one the last replica loses its power."""
LIGHT: Final = range(2_000_000, 3_000_000)
"""This subset leaves out transactions, tables and deleted topics, and takes less than half of the time."""
QUEUES: Final = range(3_000_000, 4_000_000)
"""These seeds are light too. They have a share group in place of the consumer group."""
SCHEDULED: Final = range(3_500_000, 4_000_000)
"""In this subset the share group has a backoff, a delay or both."""
ELECTIONS: Final = range(4_000_000, 5_000_000)
"""These seeds choose any replication factor and min ISR, and operators change both while brokers are down. Every fourth
has all workloads and all other faults too; the others are light."""
BACKUPS: Final = range(6_000_000, 7_000_000)
"""These seeds make a backup in a store with faults, and restore each of its points. Their load is light."""
ENCRYPTED: Final = 50_000
"""The first seed of a range whose backup is encrypted."""
BACKUP_URL: Final = "s3://simulation/backup"
BACKUP_PREFIX: Final = "simulation/backup/"
BACKUP_PROPERTIES: Final = {
    "barnabas.backup.url": BACKUP_URL,
    "barnabas.backup.interval.ms": "1000",
    "barnabas.backup.window.ms": "5000",
    "barnabas.backup.stop.timeout.ms": "3000",
}
BACKUP_FLOOR: Final = {"acknowledged": 100, "faults": 5, "leader changes": 1, "backup points": 8}
BACKUP_FAULTS: Final = ("store_outage", "store_outage", "kill_store_process", "stop_all", "kill_first_broker") * 2
UNRELIABLE_STORES: Final = range(6_500_000, 7_000_000)
"""In this subset the store also fills up, refuses reads, and is swapped for an empty one and back."""
UNRELIABLE_STORE_FAULTS: Final = ("fill_store", "refuse_reads", "swap_store")
TIERED: Final = range(5_000_000, 6_000_000)
"""These seeds have tiered topics and a faulty object store. In turn they have transactions, a queue, the faults of
operators, and topics that expire and are deleted."""
UNRELIABLE_TIERED_STORES: Final = range(5_500_000, 6_000_000)
"""This subset has the faults of UNRELIABLE_STORES too."""
STORE_PREFIX: Final = "simulated/tiered/"
STORE_FAULTS: Final = ("store_faults", "store_faults", "store_outage", "store_outage", "kill_store_process")
COMBINED: Final = range(7_000_000, 8_000_000)
"""These seeds have a random subset of the features, a light load, and faults that damage files and objects."""
DAMAGED_BACKUPS: Final = range(7_500_000, 8_000_000)
"""This subset always has a backup, and only the cluster repairs the damage to its objects."""
POWER: Final = range(8_000_000, 9_000_000)
"""These seeds have no `Plan`: see power_world.py."""
REPAIRS: Final = range(9_000_000, 10_000_000)
"""These seeds are like COMBINED, but always have replicas, and nobody runs `fsck`."""
BAD_DISKS: Final = range(10_000_000, 11_000_000)
"""Syncs fail as on Linux. Odd seeds have a cluster like those of REPAIRS, in which sectors become unreadable too."""
IMPAIRED: Final = range(12_000_000, 13_000_000)
"""One node half works until the others have taken over. Replication has a listener of its own."""
LASTING_NODE_FAULTS: Final = ("hang_syncs", "close_replication_port", "close_clients_port", "cut_off_from_nodes")
IMPAIRED_FLOOR: Final = {"acknowledged": 50, "faults": 2}
IMPAIRED_PAUSE_MAX_S: Final = 3.0
"""`AvailabilityCheck` waits for a new record in each partition."""
BACKLOGS: Final = range(13_000_000, 14_000_000)
"""One node at a time misses records, and copies them slowly after its return."""
BACKLOG_FAULTS: Final = ("return_after_kill", "return_after_stop", "return_after_cut")
BACKLOG_FLOOR: Final = {"acknowledged": 50, "faults": 2, "long recoveries": 1}
BACKLOG_PROPERTIES: Final = {"replica.lag.time.max.ms": "30000", "replica.fetch.max.bytes": "1"}
BACKLOG_PAUSE_MAX_S: Final = 0.15
QUIET_PRODUCERS: Final = range(14_000_000, 14_500_000)
"""Producers of a compacted topic expire, and write again on new replicas. In odd seeds, leaders do not list them."""
QUIET_FAULTS: Final = (*("move_prices",) * 4, "move_prices_directory", "kill_prices_leader", "roll")
QUIET_FLOOR: Final = {"faults": 5, "writes after the expiry": 8}
PIPELINING_PRODUCERS: Final = range(14_500_000, 15_000_000)
"""Quiet producers of a compacted topic write several batches while its leader hangs, and a new replica takes over."""
PIPELINING_FAULTS: Final = (*("move_prices", "hang_prices_leader") * 3, "move_prices_directory", "roll")
PIPELINING_FLOOR: Final = {"faults": 5, "bursts across leaders": 1}
CHOICES: Final = range(15_000_000, 16_000_000)
"""Replicas differ, and the operator keeps one side. These seeds have no plan: see `choice_world.py`."""
CHOICE_FLOOR: Final = {"faults": 2, "planted differences": 1, "restored points": 2}
MACHINES: Final = range(16_000_000, 17_000_000)
"""Five to nine nodes share three to five hosts. In even seeds, one host at a time has a fault until the others have
taken over. In odd seeds, faults of hosts and nodes overlap."""
MACHINE_FAULTS: Final = (
    "kill_host", "kill_host", "isolate", "one_way", "kill_leader", "kill_controller", "crash_at_step", "reassign",
)  # fmt: skip
MACHINE_FLOOR: Final = {"acknowledged": 50, "faults": 1}
DISTANCE: Final = range(17_000_000, 18_000_000)
"""These seeds have no `Plan`: see distance_world.py."""
DISTANCE_FLOOR: Final = {"acknowledged": 50, "faults": 1}
CLIENTS_PORT: Final = 9092
REPLICATION_PORT: Final = 9094
SYNC_FAULTS: Final = (*("fail_sync",) * 5, "kill_leader", "isolate")
SECTOR_FAULTS: Final = (*("break_sectors",) * 4, "break_voter_sector", "fail_sync", "fail_sync", "trim", "kill_leader")
REPAIR_FAULTS: Final = (*("damage_replicas",) * 8, "damage_voter", "damage_voter", "trim", "kill_leader", "isolate")
POWER_FLOOR: Final = {"acknowledged": 25, "faults": 4, "commits": 10}
COMBINED_FLOOR: Final = {"acknowledged": 100, "faults": 3}
RESERVED_BYTES: Final = 256 << 10
COMBINED_PROPERTIES: Final = {
    "barnabas.disk.reserved.bytes": str(RESERVED_BYTES),
    # A broker that forgets the cluster's settings deletes records at once.
    "log.retention.ms": "60000",
    "log.retention.check.interval.ms": "700",
    "log.initial.task.delay.ms": "0",
}
COMBINED_SETTINGS: Final = {"log.retention.ms": "-1"}
COMBINED_FAULTS: Final = (
    *("damage_file",) * 7, "recreate_topic", "trim", "change_settings", "rebalance", "decommission_broker",
    "step_clock", "full_disk", "kill_leader", "isolate", "reassign",
)  # fmt: skip
OBJECT_FAULTS: Final = ("damage_object", "damage_object", "lose_objects", "refuse_requests", "refuse_requests")
LASTING_FAULTS: Final = ("damage_object", "damage_object", "damage_object", "lose_objects") * 2
TIERING_FAULTS: Final = ("fill_disks_in_outage", "store_outage")
DIRECTORY_FAULTS: Final = ("decommission_directory", "move_directory")
ELECTION_FAULTS: Final = (
    "move_back", "move_back", "reassign_freely", "reassign_freely", "cancel_reassignment", "change_min_isr",
    "replace_disk", "last_loses_disk", "unregister", "end_in_turn", "kill_leader", "isolate", "kill_controller",
)  # fmt: skip
OF_TRANSACTIONS: Final = ("commits", "aborts", "fencings", "coordinator changes")
LAST_REPLICA_FAULTS: Final = (
    *("last_loses_power",) * 6, "isolate", "isolate_leader", "isolate_coordinator", "reset", "slow_links",
)  # fmt: skip
"""No other fault ends a process: a second unclean stop would leave the controller no replica that it can trust."""

_ONE_NODE_IN = 20
_SIZES = (2, 3, 3, 3, 3, 3, 3, 4, 5)
_COMBINED_CLUSTERS = (
    ((1,), (1,), 1),
    ((1,), (2, 3), 2),
    ((1,), (2, 3), 2),
    ((1,), (2, 3, 4), 2),
    ((1,), (2, 3, 4), 2),
    ((1,), (2, 3, 4), 3),
    ((1, 2, 3), (1, 2, 3), 3),
)
"""Controllers, brokers and the replication factor."""
_RATES = (150, 200, 300)
"""The total records per second that the producers write without faults."""
_RECORDS = (1 + BATCH_MAX) / 2
"""In a batch, on average."""
_ANSWER_S = 0.01
"""The approximate latency of a batch without faults."""
_BACKFILL_AGE_MS = 2 * 86_400_000
"""More than producer.id.expiration.ms, and less than retention.ms."""


def plan_of(seed: int, rng: random.Random) -> Plan:
    plan = _plan_of_range(seed, rng)
    is_backfill = seed % 4 >= 2 and not plan.queue_settings  # A delay needs the present time.
    plan = replace(plan, static_members=2 * bool(plan.members), records_age_ms=_BACKFILL_AGE_MS * is_backfill)
    if plan.has_backup and is_encrypted(seed):
        return replace(plan, properties={**plan.properties, SECRET_KEY: "5e" * SECRET_BYTES})
    return plan


def is_encrypted(seed: int) -> bool:
    """The upper half of every 100,000 seeds encrypts its backup, if it has one."""
    return seed % (2 * ENCRYPTED) >= ENCRYPTED


def _plan_of_range(seed: int, rng: random.Random) -> Plan:
    plan = draw_plan(rng)
    if seed in QUIET_PRODUCERS:
        return _with_quiet_producers(plan, rng)
    if seed in PIPELINING_PRODUCERS:
        return _with_pipelining_producers(plan, rng)
    if seed in MACHINES:
        return _with_shared_hosts(seed, plan, rng)
    if seed in BACKLOGS:
        return _with_backlogs(plan, rng)
    if seed in IMPAIRED:
        return with_lasting_faults(plan, rng)
    if seed in BAD_DISKS and seed % 2:
        return replace(_with_repairs(combine_features(plan, rng), rng), kinds=SECTOR_FAULTS)
    if seed in BAD_DISKS:
        return replace(combine_features(plan, rng), kinds=SYNC_FAULTS)
    if seed in REPAIRS:
        return _with_repairs(combine_features(plan, rng), rng)
    if seed in COMBINED:
        return combine_features(plan, rng, is_backup_damage_lasting=seed in DAMAGED_BACKUPS)
    if seed in BACKUPS:
        return _with_backup(seed, plan)
    if seed in TIERED:
        return _with_tiering(seed, plan)
    if seed in ELECTIONS:
        return _with_election_faults(seed, plan, rng)
    if seed not in FOCUSED and seed not in QUEUES:
        return plan
    plan = replace(plan, members=rng.choice((2, 3, 4)))
    if seed % 3 == 0:
        plan = _with_last_replica_faults(plan)
    if seed in LIGHT or seed in QUEUES:
        floor = {name: least for name, least in plan.floor.items() if name not in _left_out(seed)}
        plan = replace(plan, transactors=0, copiers=0, tables=0, recreators=0, faults=5, calm_s=2.0, floor=floor)
    if seed in SCHEDULED:
        plan = replace(plan, queue_settings=_draw_queue_settings(rng))
    return replace(plan, workers=plan.members, members=0, committers=0) if seed in QUEUES else plan


def combine_features(plan: Plan, rng: random.Random, *, is_backup_damage_lasting: bool = False) -> Plan:
    """Turns on a random subset of tiering, backup, compaction, transactions, queues and several log directories."""
    is_tiered, has_backup, has_tables, has_transactions, has_queue, has_directories = (
        rng.random() < chance for chance in (0.6, 0.3, 0.3, 0.3, 0.3, 0.4)
    )
    has_backup |= is_backup_damage_lasting
    controllers, brokers, replication_factor = rng.choice(_COMBINED_CLUSTERS)
    kinds = (
        *COMBINED_FAULTS,
        *(OBJECT_FAULTS if is_tiered or has_backup else ()),
        *(LASTING_FAULTS if is_backup_damage_lasting else ()),
        *(TIERING_FAULTS if is_tiered else ()),
        *(DIRECTORY_FAULTS if has_directories else ()),
        *(("power_cut",) if plan.is_synced else ()),
    )
    return replace(
        plan,
        controllers=controllers,
        brokers=brokers,
        left_out=0,
        replication_factor=replication_factor,
        min_insync=2 if replication_factor == 3 else 1,
        partitions=1,
        producers=1,
        think_s=0.8,
        members=0,
        recreators=0,
        copiers=0,
        transactors=int(has_transactions),
        tables=int(has_tables),
        keeps_deletions=True,
        workers=int(has_queue),
        directories=1 + has_directories,
        is_tiered=is_tiered,
        is_combined=True,
        is_backup_damage_lasting=is_backup_damage_lasting,
        faults=4,
        calm_s=1.5,
        kinds=kinds,
        floor=COMBINED_FLOOR,
        cluster_settings=COMBINED_SETTINGS,
        properties={**plan.properties, **COMBINED_PROPERTIES, **(BACKUP_PROPERTIES if has_backup else {})},
    )


def with_lasting_faults(plan: Plan, rng: random.Random) -> Plan:
    """With a short lag time, a leader removes its followers before the verdict. Only eligible leaders help then."""
    controllers, brokers = rng.choice((*(((1, 2, 3), (1, 2, 3)),) * 4, ((1,), (2, 3, 4)), ((1, 2, 3), (1, 2, 3, 4))))
    lag_ms = rng.choice((3000, 30_000)) if plan.has_eligible_leaders else 30_000
    workload = rng.randrange(4)
    return replace(
        plan,
        controllers=controllers,
        brokers=brokers,
        has_replication_listener=True,
        pause_max_s=IMPAIRED_PAUSE_MAX_S,
        left_out=0,
        replication_factor=3,
        min_insync=2,
        partitions=3,
        producers=1,
        think_s=1.5,
        transactors=int(workload == 0),
        members=2 * (workload == 1),
        copiers=0,
        tables=0,
        recreators=0,
        faults=2,
        kinds=LASTING_NODE_FAULTS,
        floor=IMPAIRED_FLOOR,
        properties={**plan.properties, "replica.lag.time.max.ms": str(lag_ms)},
    )


def _with_quiet_producers(plan: Plan, rng: random.Random) -> Plan:
    """The usual producers are left out, because they may retry for longer than the short expiry."""
    plan = replace(plan, producers=0, committers=0, members=0, recreators=0, transactors=0, copiers=0, tables=0)
    return replace(
        plan,
        controllers=(1,),
        brokers=(1, 2, 3),
        left_out=0,
        replication_factor=rng.choice((1, 2)),
        min_insync=1,
        partitions=1,
        has_quiet_producers=True,
        kinds=QUIET_FAULTS,
        faults=12,
        calm_s=6.0,
        floor=QUIET_FLOOR,
        properties={**plan.properties, **EXPIRY_PROPERTIES},
    )


def _with_pipelining_producers(plan: Plan, rng: random.Random) -> Plan:
    return replace(
        _with_quiet_producers(plan, rng),
        controllers=(1, 2, 3),
        replication_factor=2,
        has_pipelining_producers=True,
        kinds=PIPELINING_FAULTS,
        floor=PIPELINING_FLOOR,
        properties=plan.properties,
    )


def _with_shared_hosts(seed: int, plan: Plan, rng: random.Random) -> Plan:
    size, hosts = rng.randint(5, 9), rng.choice((3, 3, 4, 5))
    plan = replace(
        with_lasting_faults(plan, rng),
        controllers=(1, 2, 3),
        brokers=tuple(range(1, size + 1)),
        shared_hosts={node: rng.randint(1, hosts) for node in range(hosts + 1, size + 1)},
        floor=MACHINE_FLOOR,
    )
    if seed % 2 == 0:
        return replace(plan, faults=1, kinds=(*LASTING_NODE_FAULTS, "hang_syncs", "lose_host"))
    kinds = MACHINE_FAULTS + ("power_cut_host",) * 2 * plan.is_synced + ("add_voter", "remove_voter") * plan.is_dynamic
    left_out = (hosts - 3) * plan.is_dynamic
    return replace(plan, controllers=tuple(range(1, hosts + 1)), left_out=left_out, faults=5, kinds=kinds)


def _with_backlogs(plan: Plan, rng: random.Random) -> Plan:
    return replace(
        with_lasting_faults(plan, rng),
        partitions=2,
        think_s=BACKLOG_PAUSE_MAX_S,
        pause_max_s=BACKLOG_PAUSE_MAX_S,
        transactors=0,
        kinds=BACKLOG_FAULTS,
        floor=BACKLOG_FLOOR,
        properties={**plan.properties, **BACKLOG_PROPERTIES},
    )


def _with_repairs(plan: Plan, rng: random.Random) -> Plan:
    controllers, brokers = rng.choice((((1, 2, 3), (1, 2, 3)), ((1, 2, 3), (1, 2, 3)), ((1,), (2, 3))))
    return replace(
        plan,
        controllers=controllers,
        brokers=brokers,
        replication_factor=len(brokers),
        min_insync=len(brokers) - 1,
        is_tiered=plan.is_tiered and rng.random() < 0.4,
        kinds=REPAIR_FAULTS,
        properties={**plan.properties, "log.flush.offset.checkpoint.interval.ms": "1000"},
        topic_configs={**plan.topic_configs, "internal.segment.bytes": "8192"},
    )


def _with_backup(seed: int, plan: Plan) -> Plan:
    """Each seed has transactions, and one of four other workloads."""
    kind, has_several = seed % 4, len(plan.brokers) > 1
    return replace(
        plan,
        producers=1,
        think_s=1.5,
        transactors=int(kind != 1),
        copiers=int(kind == 0),
        tables=int(kind == 1),
        members=2 * (kind == 2),
        recreators=plan.recreators * (kind == 2),
        workers=2 * (kind == 3),
        committers=0,
        faults=5,
        calm_s=2.5,
        floor={name: least for name, least in BACKUP_FLOOR.items() if has_several or name not in OF_SEVERAL_NODES},
        more_kinds=BACKUP_FAULTS + UNRELIABLE_STORE_FAULTS * 8 * (seed in UNRELIABLE_STORES),
        properties={**plan.properties, **BACKUP_PROPERTIES},
    )


def _draw_queue_settings(rng: random.Random) -> dict[str, str]:
    backoff_ms, delay_ms = rng.choice(((300, 0), (2000, 0), (0, 2500), (300, 1000), (1000, 200)))
    settings = {"backoff.ms": backoff_ms, "backoff.max.ms": rng.choice((500, 3000)), "delay.ms": delay_ms}
    strict = rng.choice(({}, {"strict.limit": "true"}, {"strict.limit": "false"}))
    return {f"barnabas.share.{key}": str(value) for key, value in {**settings, **strict}.items()}


def _left_out(seed: int) -> tuple[str, ...]:
    """A share coordinator changes in the place of a transaction coordinator."""
    if seed in TIERED:
        return OF_TRANSACTIONS
    if seed in QUEUES:
        return "commits", "aborts", "fencings"
    return OF_TRANSACTIONS if seed in LIGHT or (seed in ELECTIONS and seed % 4) else ()


def counts_for(seed: int) -> dict[str, int]:
    """Returns the minimum of each event for a run of this seed to count."""
    if seed in QUIET_PRODUCERS:
        return QUIET_FLOOR
    if seed in PIPELINING_PRODUCERS:
        return PIPELINING_FLOOR
    if seed in CHOICES:
        return CHOICE_FLOOR
    if seed in MACHINES:
        return MACHINE_FLOOR
    if seed in BACKLOGS:
        return BACKLOG_FLOOR
    if seed in IMPAIRED:
        return IMPAIRED_FLOOR
    if seed in DISTANCE:
        return DISTANCE_FLOOR
    if seed in POWER:
        return POWER_FLOOR
    if seed in BACKUPS:
        return BACKUP_FLOOR
    if seed in COMBINED or seed in REPAIRS or seed in BAD_DISKS:
        return COMBINED_FLOOR
    return {name: least for name, least in FLOOR.items() if name not in _left_out(seed)}


def _with_tiering(seed: int, plan: Plan) -> Plan:
    floor = {name: least for name, least in plan.floor.items() if name not in OF_TRANSACTIONS}
    plan = replace(
        plan, transactors=0, copiers=0, tables=0, recreators=0, members=0, committers=0, keeps_deletions=True
    )
    unreliable = UNRELIABLE_STORE_FAULTS * 4 * (seed in UNRELIABLE_TIERED_STORES)
    plan = replace(plan, is_tiered=True, faults=7, calm_s=2.0, floor=floor, more_kinds=(STORE_FAULTS + unreliable) * 2)
    if seed % 4 == 0:
        return replace(plan, transactors=2)
    if seed % 4 == 1:
        return replace(plan, workers=2)
    if seed % 4 == 2:
        plan = replace(plan, controllers=(1,), brokers=(2, 3, 4, 5), left_out=0, replication_factor=3, min_insync=2)
        kinds = ("reassign", "reassign", "depose", "replace_disk", "move_back", "kill_leader", "crash_at_step")
        return replace(
            plan, kinds=(*kinds, *unreliable, *STORE_FAULTS[1:], *(("move_directory",) * 2 * (plan.directories - 1)))
        )
    return replace(plan, recreators=1)


def _with_election_faults(seed: int, plan: Plan, rng: random.Random) -> Plan:
    """The controller is a node of its own, so that it sees the last replica go."""
    plan = replace(
        plan,
        controllers=(1,),
        brokers=(2, 3, 4, 5)[: rng.choice((2, 3, 3, 4))],
        left_out=0,
        min_insync=rng.choice((1, 2, 2, 3)),
        has_eligible_leaders=rng.random() < 0.85,
        keeps_deletions=True,
        floor=counts_for(seed),
    )
    plan = replace(plan, replication_factor=min(rng.choice((1, 2, 2, 3)), len(plan.brokers)))
    if seed % 4 == 0:
        return replace(plan, more_kinds=ELECTION_FAULTS * 2)
    kinds = ELECTION_FAULTS + (("move_directory",) * 2 if plan.directories > 1 else ())
    return replace(plan, transactors=0, copiers=0, tables=0, recreators=0, members=0, kinds=kinds)


def _with_last_replica_faults(plan: Plan) -> Plan:
    """Logs are not synced, so only the eligible leader replicas keep the acknowledged records."""
    return replace(
        plan,
        controllers=(1,),
        brokers=(2, 3, 4),
        left_out=0,
        replication_factor=3,
        min_insync=2,
        has_eligible_leaders=True,
        is_synced=False,
        keeps_deletions=True,
        kinds=LAST_REPLICA_FAULTS,
        floor={**FLOOR, "last_loses_power": 1},
        properties={},
        topic_configs={"segment.ms": plan.topic_configs["segment.ms"]},
    )


def draw_plan(rng: random.Random) -> Plan:
    size = 1 if rng.randrange(_ONE_NODE_IN) == 0 else rng.choice(_SIZES)
    nodes = tuple(range(1, size + 1))
    controllers, brokers = nodes, nodes
    if size == 4:
        controllers = (1, 2, 3)
    elif size == 5 and rng.random() < 0.5:
        controllers, brokers = (1, 2, 3), (3, 4, 5)
    partitions, producers = rng.choice((1, 2, 3)), rng.choice((1, 2))
    mean_s = partitions * producers * _RECORDS / rng.choice(_RATES) - _ANSWER_S
    replication_factor = min(3, len(brokers))
    is_synced = rng.random() < 0.5
    is_dynamic = rng.random() < 0.4
    properties: dict[str, str] = {}
    topic_configs = {"segment.ms": str(rng.choice((2_000, 10_000, 1_000_000)))}
    if is_synced:
        topic_configs["flush.messages"] = "1"
        properties["log.flush.interval.messages"] = "1"
    plan = Plan(
        controllers=controllers,
        brokers=brokers,
        replication_factor=replication_factor,
        min_insync=2 if replication_factor == 3 else 1,
        partitions=partitions,
        producers=producers,
        consumers=1,
        committers=rng.choice((0, 1)),
        members=rng.choice((0, 0, 2, 3)),
        recreators=rng.choice((0, 0, 1)),
        transactors=rng.choice((1, 2, 2)),
        copiers=rng.choice((0, 1)),
        directories=rng.choice((1, 1, 2)),
        left_out=rng.choice((0, 1)) if is_dynamic and len(controllers) > 2 else 0,
        is_dynamic=is_dynamic,
        think_s=2 * max(mean_s, 0.0),
        faults=rng.randint(6, 10),
        calm_s=3.0,
        is_synced=is_synced,
        drift=rng.choice((0.0, 0.001, 0.02)),
        floor={name: count for name, count in FLOOR.items() if size > 1 or name not in OF_SEVERAL_NODES},
        properties=properties,
        topic_configs=topic_configs,
        tables=rng.choice((0, 1, 2)),
        keeps_deletions=rng.random() < 0.75,
        has_eligible_leaders=rng.random() < 0.75,
    )
    if size == 4 and plan.has_eligible_leaders:
        # A dedicated controller survives the brokers, and sees the last replicas go.
        return replace(plan, controllers=(1,), brokers=(2, 3, 4), left_out=0)
    return plan
