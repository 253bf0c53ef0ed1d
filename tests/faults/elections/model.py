"""The events of one partition's life, and their effect on the records that each replica holds.

Producers write whenever the leader can acknowledge, because each write only makes more replicas lack records. A crash
is no event of its own: the broker is fenced, or returns, from the state in which it ran.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import IntEnum
from functools import cache
from itertools import combinations
from typing import NamedTuple

from broker.controller.heartbeats import BrokerControlState
from broker.controller.leadership import PREFERRED_ELECTION, UNCLEAN_ELECTION
from broker.metadata.partitions import without
from broker.replication.partition import Partition
from broker.replication.publisher import _is_needed
from protocol.constants import NO_LEADER
from protocol.ids import TopicPartition
from tests.faults.elections import controller as requests
from tests.faults.elections.controller import Controller, Decision, Directory, Metadata, Status

MIN_ISRS = REPLICATION_FACTORS = (1, 2, 3)
ONLINE = (Directory.HOME, Directory.OTHER, Directory.UNASSIGNED)
"""The directories in which the controller lets a replica lead, and a broker creates a missing log."""


class Process(IntEnum):
    RUNNING = 0
    STARTING = 1
    """Registered, but it has not applied the metadata to its logs."""
    STOPPED = 2
    DEGRADED = 3
    """Running with a failed log directory."""


class Log(IntEnum):
    COMPLETE = 0
    TRUNCATED = 1
    """It was complete until it lost records that were not synced."""
    BEHIND = 2


class LogLocation(IntEnum):
    PRESENT = 0
    DETACHED = 1
    """In a directory that may come back."""
    GONE = 2


class Broker(NamedTuple):
    process: Process
    log: Log
    place: LogLocation

    @property
    def is_serving(self) -> bool:
        return self.process is Process.RUNNING and self.place is LogLocation.PRESENT

    def truncate(self) -> Broker:
        return Broker(self.process, max(self.log, Log.TRUNCATED), self.place)


WITHOUT_LOG = Broker(Process.RUNNING, Log.BEHIND, LogLocation.GONE)
IN_SYNC = Broker(Process.RUNNING, Log.COMPLETE, LogLocation.PRESENT)


class State(NamedTuple):
    metadata: Metadata
    brokers: tuple[Broker, ...]
    leader_min_isr: int
    """The min.insync.replicas that the leader has read. The controller may have a newer value."""


class Event(NamedTuple):
    """`text` has a placeholder for `brokers`. An event may change the broker that it names, to `broker`."""

    text: str
    brokers: tuple[int, ...]
    decision: Decision
    broker: Broker | None = None
    is_unclean_requested: bool = False
    suspects: tuple[int, ...] = ()
    """Replicas that the controller has a reason to distrust from now on."""
    is_read_by_leader: bool = True
    target: tuple[int, ...] | None = None
    """The target of a reassignment."""


class Model:
    def __init__(self, broker_count: int, directory_count: int) -> None:
        self._count = broker_count
        self._controller = Controller(directory_count)
        self._has_two_directories = directory_count > 1
        self._targets = [each for size in REPLICATION_FACTORS for each in combinations(range(broker_count), size)]
        self._operator_events = cache(lambda metadata: list(self._find_operator_events(metadata)))
        self._broker_events = cache(lambda *key: list(self._find_broker_events(*key)))

    def initial_states(self) -> Iterator[State]:
        for factor in REPLICATION_FACTORS[: self._count]:
            replicas = tuple(range(factor))
            brokers = (IN_SYNC,) * factor + (WITHOUT_LOG,) * (self._count - factor)
            directories, statuses = (Directory.HOME,) * factor, (Status.ACTIVE,) * self._count
            for min_isr in MIN_ISRS:
                for has_elr in (True, False):
                    metadata = Metadata(replicas, directories, 0, replicas, (), (), (), (), statuses, min_isr, has_elr)
                    yield State(metadata, brokers, min_isr)

    def events(self, state: State) -> Iterator[Event]:
        metadata = state.metadata
        yield from self._operator_events(metadata)
        for number, broker in enumerate(state.brokers):
            yield from self._broker_events(metadata, number, broker)
        if metadata.leader != NO_LEADER and state.brokers[metadata.leader].is_serving:
            yield from self._leader_events(state)

    def _leader_events(self, state: State) -> Iterator[Event]:
        """The leader learns the new ISR from the response, which may arrive before older metadata."""
        metadata, decide = state.metadata, self._controller.decide
        if state.leader_min_isr != metadata.min_isr:
            yield Event("the leader reads the new min ISR", (), Decision(metadata))
        for follower in without(metadata.replicas, (metadata.leader,)):
            if follower in metadata.isr:
                decision = decide(metadata, requests.alter_isr, metadata.leader, without(metadata.isr, (follower,)))
                yield Event("{} leaves the ISR", (follower,), decision, is_read_by_leader=False)
            elif state.brokers[follower].is_serving:
                decision = decide(metadata, requests.alter_isr, metadata.leader, (*metadata.isr, follower))
                yield Event("{} catches up", (follower,), decision, IN_SYNC, is_read_by_leader=False)

    def _find_operator_events(self, metadata: Metadata) -> Iterator[Event]:
        decide = self._controller.decide
        for target in self._targets:
            if all(metadata.statuses[each] is not Status.UNREGISTERED for each in target):
                yield Event("reassign to {}", target, decide(metadata, requests.reassign, target), target=target)
        if metadata.adding or metadata.removing:
            yield Event("cancel the reassignment", (), decide(metadata, requests.reassign, None))
            decision = decide(metadata, requests.reassign, None, True)
            yield Event("cancel with unclean elections enabled", (), decision, is_unclean_requested=True)
        for value in without(MIN_ISRS, (metadata.min_isr,)):
            decision = decide(metadata, requests.set_min_isr, value)
            # The controller refuses ISR changes of a leader that has not read the latest partition epoch.
            is_read = value < metadata.min_isr or decision.has_new_partition_epoch
            yield Event(f"set min ISR to {value}", (), decision, is_read_by_leader=is_read)
        decision = decide(metadata, requests.set_elr, not metadata.has_elr)
        text = "disable ELR" if metadata.has_elr else "enable ELR"
        yield Event(text, (), decision, is_read_by_leader=decision.has_new_partition_epoch)
        yield Event("preferred election", (), decide(metadata, requests.elect, PREFERRED_ELECTION))
        if metadata.leader == NO_LEADER:
            decision = decide(metadata, requests.elect, UNCLEAN_ELECTION)
            yield Event("unclean election", (), decision, is_unclean_requested=True)
        if metadata.elr:
            yield Event("controller failover", (), decide(metadata, requests.activate), suspects=metadata.adding)

    def _find_broker_events(self, metadata: Metadata, number: int, broker: Broker) -> Iterator[Event]:
        decide, named = self._controller.decide, (number,)
        status, directory = metadata.statuses[number], metadata.directory(number)
        stopped = broker._replace(process=Process.STOPPED)
        if directory is None and broker.process is Process.RUNNING and status is Status.ACTIVE:
            # It has no log to lose, so it only matters whether it is up when it gets a replica.
            yield Event("{} stops cleanly", named, self._shut_down(metadata, number), stopped)
            return
        yield from self._restarts(metadata, number, broker)
        if status is not Status.UNREGISTERED:
            yield Event("{} is unregistered", named, decide(metadata, requests.unregister, number), stopped)
        if broker.process is Process.STOPPED:
            return
        if status is Status.ACTIVE:
            yield Event("{} is fenced", named, decide(metadata, requests.heartbeat, number, BrokerControlState.FENCED))
        else:
            running = broker._replace(process=Process.RUNNING) if broker.process is Process.STARTING else broker
            decision = decide(metadata, requests.heartbeat, number, BrokerControlState.UNFENCED)
            yield Event("{} is unfenced", named, decision, apply_metadata(metadata, number, running))
        reported = Decision(metadata)
        if broker.is_serving and directory not in (None, Directory.HOME):
            reported = decide(metadata, requests.report_directory, number)
            yield Event("{} reports its directory", named, reported)
        if reported.metadata.leader == metadata.leader:
            yield Event("{} stops cleanly", named, self._shut_down(reported.metadata, number), stopped)
        if broker.is_serving and directory is Directory.HOME and self._has_two_directories:
            moved = metadata.relabel(number, {Directory.HOME: Directory.OTHER})
            yield Event("{} moves the log to its other directory", named, Decision(moved))
            # A fenced broker asks to be unfenced by the same heartbeat.
            decision = decide(metadata, requests.heartbeat, number, BrokerControlState.UNFENCED, (Directory.HOME,))
            failed = Broker(Process.DEGRADED, broker.truncate().log, LogLocation.DETACHED)
            decision = _relabel(decision, number, HOME=Directory.MISSING)
            yield Event("the log directory of {} fails", named, decision, failed, suspects=named)

    def _shut_down(self, metadata: Metadata, number: int) -> Decision:
        decide = self._controller.decide
        if metadata.leader == number:
            metadata = decide(metadata, requests.heartbeat, number, BrokerControlState.CONTROLLED_SHUTDOWN).metadata
        return decide(metadata, requests.heartbeat, number, BrokerControlState.SHUTDOWN_NOW)

    def _restarts(self, metadata: Metadata, number: int, broker: Broker) -> Iterator[Event]:
        def restart(
            how: str, after: Broker, directories: tuple[Directory, ...], is_clean: bool = False, **labels: Directory
        ) -> Event:
            decision = self._controller.decide(metadata, requests.register, number, is_clean, directories)
            is_trusted = is_clean and metadata.statuses[number] is not Status.UNREGISTERED
            after, suspects = after._replace(process=Process.STARTING), () if is_trusted else (number,)
            return Event(f"{{}} returns {how}", (number,), _relabel(decision, number, **labels), after, False, suspects)

        same, missing = self._controller.directories, Directory.MISSING
        is_stopped = broker.process is Process.STOPPED
        if is_stopped:
            yield restart("cleanly", broker, same, True)
        yield restart("after a kill", broker, same)
        yield restart("after a power failure", broker.truncate(), same)
        yield restart("with an empty disk", WITHOUT_LOG, (Directory.NEW,), HOME=missing, OTHER=missing)
        if broker.place is LogLocation.DETACHED:
            present = broker._replace(place=LogLocation.PRESENT)
            yield restart("with the directory", present, (*same, missing), MISSING=Directory.HOME, HOME=Directory.OTHER)
        elif broker.place is LogLocation.PRESENT and self._has_two_directories:
            labels, rest = {"HOME": missing, "OTHER": Directory.HOME}, (Directory.OTHER,)
            # The model has one missing directory for each broker.
            detached = (
                WITHOUT_LOG if metadata.directory(number) is missing else broker._replace(place=LogLocation.DETACHED)
            )
            yield restart("without the log's directory", detached, rest, is_stopped, **labels)
            yield restart("with the log moved by hand", broker, rest, is_stopped, **labels)


def _relabel(decision: Decision, number: int, **labels: Directory) -> Decision:
    metadata = decision.metadata.relabel(number, {Directory[old]: new for old, new in labels.items()})
    return decision._replace(metadata=metadata)


def apply_event(state: State, event: Event) -> State:
    """Returns the state after the event, after the brokers have reacted, and after a write if one is possible."""
    metadata = event.decision.metadata
    brokers = list(state.brokers)
    if event.broker is not None:
        brokers[event.brokers[0]] = event.broker
    for number, broker in enumerate(brokers):
        if (broker.place is LogLocation.PRESENT) != (number in metadata.replicas):
            brokers[number] = apply_metadata(metadata, number, broker)
    _accept_permitted_loss(state.metadata, event, brokers)
    min_isr = metadata.min_isr if event.is_read_by_leader else state.leader_min_isr
    if metadata.leader != state.metadata.leader or metadata.leader == NO_LEADER:
        min_isr = metadata.min_isr
    if can_acknowledge(metadata, min_isr) and all(brokers[each].is_serving for each in metadata.isr):
        for number, broker in enumerate(brokers):
            if broker.log is not Log.BEHIND and number not in metadata.isr:
                brokers[number] = Broker(broker.process, Log.BEHIND, broker.place)
    return State(metadata, tuple(brokers), min_isr)


def _accept_permitted_loss(before: Metadata, event: Event, brokers: list[Broker]) -> None:
    """Where records may be lost, the log of the only replica in sync counts as complete from now on.

    That is so if an unclean election was requested. And records that were never synced may be lost if no replica is
    left that the controller can trust: it then elects the last known leader, or without ELR the last ISR member."""
    after = event.decision.metadata
    if len(after.isr) != 1:
        return
    (number,) = after.isr
    broker = brokers[number]
    if event.is_unclean_requested and number not in before.isr:
        place = LogLocation.PRESENT if after.directory(number) in ONLINE else broker.place
        brokers[number] = Broker(broker.process, Log.COMPLETE, place)
    elif broker.log is Log.TRUNCATED and (
        event.decision.is_unclean_election or (not after.has_elr and before.isr == after.isr)
    ):
        brokers[number] = broker._replace(log=Log.COMPLETE)


@cache
def apply_metadata(metadata: Metadata, number: int, broker: Broker) -> Broker:
    """Returns the broker after it has deleted or created its log, as `ReplicaPublisher` does."""
    if broker.process is not Process.RUNNING:
        return broker
    if number not in metadata.replicas:
        return WITHOUT_LOG
    if broker.place is LogLocation.PRESENT:
        return broker
    if metadata.directory(number) in ONLINE or not _is_needed(metadata.to_registration(), number):
        return Broker(Process.RUNNING, Log.BEHIND, LogLocation.PRESENT)
    return broker


@cache
def can_acknowledge(metadata: Metadata, min_isr: int) -> bool:
    """Asks the leader's real state machine."""
    if metadata.leader == NO_LEADER:
        return False
    partition = Partition(TopicPartition(requests.TOPIC, 0), requests.TOPIC_ID, metadata.leader)
    partition.min_insync_replicas = min_isr
    partition.become_leader(metadata.to_registration(), 0, 0.0)
    return partition.has_enough_in_sync
