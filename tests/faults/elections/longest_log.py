"""Explores elections by the longest log: brokers that report their logs, with real epochs and log contents.

`model.py` has the brokers that report none, and the events of operators and directories. Here a log is the leader epoch
of each of its records, and a power failure leaves any prefix of it.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from itertools import takewhile
from typing import NamedTuple

from msgspec.structs import replace

from broker.controller import leadership
from broker.controller.heartbeats import BrokerControlState
from broker.controller.view import ControllerView
from broker.environment.time_slicing import run_to_completion
from broker.metadata.image import ConfigResourceType
from broker.metadata.partitions import RECOVERED, RECOVERING, PartitionRegistration, without
from protocol.extensions.log_recovery import LOG_RECOVERY_FEATURE, UNKNOWN, IntactLogs, LogReport, LogReports
from protocol.extensions.tags import Tag, encode_tag
from protocol.features import ELIGIBLE_LEADER_REPLICAS_VERSION
from protocol.messages.broker_registration import BrokerRegistrationRequest
from tests.faults.elections import controller as requests
from tests.faults.elections.controller import BROKER_EPOCH, MIN_ISR, RULES, SETTINGS, TOPIC, TOPIC_ID, Directory
from tests.faults.elections.search import Exploration
from tests.support.controller import broker_record, config_record, image_of, level_record, replayed, topic_records

Log = tuple[int, ...]
RECORDS_MAX = 2
REPORT, FORCE = "the live replicas report", "an operator forces an election"


class Metadata(NamedTuple):
    partition: PartitionRegistration
    fenced: frozenset[int]
    min_isr: int
    has_elr: bool


class State(NamedTuple):
    metadata: Metadata
    logs: tuple[Log, ...]
    acknowledged: Log
    last_isr: frozenset[int]
    """The last ISR that could acknowledge records, as far as the controller knows."""
    has_lost_power: bool = False


class Reports(NamedTuple):
    """Replaces `ReportedLogs`. The long wait is over; any other event may come before that."""

    by_broker: dict[int, LogReport]
    time_ms: int = 0

    def find(self, key):
        return self.by_broker, SETTINGS.election_wait_s


@cache
def _build_view(metadata: Metadata) -> ControllerView:
    registrations = [broker_record(each, fenced=each in metadata.fenced) for each in metadata.partition.replicas]
    for record, _ in registrations:
        record.features.append(record.BrokerFeature(name=LOG_RECOVERY_FEATURE))
    image = image_of(level_record(ELIGIBLE_LEADER_REPLICAS_VERSION, int(metadata.has_elr)), *registrations)
    record, _ = metadata.partition.to_record(TOPIC_ID, 0, image.features.metadata_version, elr_enabled=True)
    setting = config_record(ConfigResourceType.TOPIC, TOPIC, MIN_ISR, str(metadata.min_isr))
    image = replayed(image, [*topic_records(TOPIC, 1, [record]), setting])
    return ControllerView(image, RULES, SETTINGS, reported_logs=Reports({}))


def _decide(metadata: Metadata, request: requests.Request, *arguments: object) -> Metadata:
    view = _build_view(metadata)
    image = replayed(view.image, request(view, *arguments))
    partition = replace(image.topics.by_id[TOPIC_ID].partitions[0], partition_epoch=0)
    fenced = frozenset(each.id for each in image.cluster.brokers.values() if each.fenced)
    return metadata._replace(partition=partition, fenced=fenced)


def _register(view, broker, has_proof):
    request = requests.registration(broker, False, (Directory.HOME,))
    request.features = [*request.features, BrokerRegistrationRequest.Feature(name=LOG_RECOVERY_FEATURE)]
    if has_proof:
        encode_tag(request, Tag.INTACT_LOGS, IntactLogs(BROKER_EPOCH, {TOPIC_ID: frozenset({0})}))
    return requests.submit_registration(view, request)


def _fence_among_silent(view, broker):
    silent = view._replace(silent_brokers=view.image.cluster.brokers.keys())
    return requests.heartbeat(silent, broker, BrokerControlState.FENCED)


def _epochs_of(log):
    return tuple((epoch, log.index(epoch)) for epoch in sorted(set(log)))


def _with_reports(view, logs):
    reports = {
        broker: LogReport(TOPIC_ID, 0, 0, log[-1] if log else UNKNOWN, len(log), _epochs_of(log))
        for broker, log in enumerate(logs)
    }
    return view._replace(reported_logs=Reports(reports))


def _unfence(view, broker, logs):
    """A sole replica never waits, so its report comes with this heartbeat."""
    return requests.heartbeat(_with_reports(view, logs), broker, BrokerControlState.UNFENCED)


def _report(view, logs, is_forced):
    view = _with_reports(view, logs)
    if is_forced:
        return requests.elect(view, leadership.UNCLEAN_ELECTION)
    return run_to_completion(leadership.reported_log_records(view, LogReports(0, [view.reported_logs.by_broker[0]])))


def _with_log(state: State, log: Log, *numbers: int) -> State:
    return state._replace(logs=tuple(log if number in numbers else old for number, old in enumerate(state.logs)))


def _events(state: State, decide) -> Iterator[tuple[str, State]]:
    def after(request, *arguments):
        return state._replace(metadata=decide(state.metadata, request, *arguments))

    partition, fenced, min_isr, _ = state.metadata
    for broker, log in enumerate(state.logs):
        yield f"{broker} returns after a kill", after(_register, broker, True)
        restarted = after(_register, broker, False)._replace(has_lost_power=True)
        for end in range(len(log) + 1):
            yield f"{broker} returns after a power failure with {end} records", _with_log(restarted, log[:end], broker)
        if broker in fenced:
            yield f"{broker} is unfenced", after(_unfence, broker, state.logs if len(state.logs) == 1 else ())
        else:
            yield f"{broker} is fenced", after(requests.heartbeat, broker, BrokerControlState.FENCED)
            yield f"{broker} is fenced while all are silent", after(_fence_among_silent, broker)
    if not partition.has_leader:
        yield REPORT, after(_report, state.logs, False)
        yield FORCE, after(_report, state.logs, True)
        return
    leader, isr, log = partition.leader, partition.isr, state.logs[partition.leader]
    if len(log) < RECORDS_MAX:
        yield "the leader appends", _with_log(state, (*log, partition.leader_epoch), leader)
    if len(isr) >= min_isr:
        yield "the ISR acknowledges", _with_log(state, log, *isr)._replace(acknowledged=log)
    for follower in without(partition.replicas, (leader, *fenced)):
        yield f"{follower} fetches", _with_log(state, log, follower)
        if follower in isr:
            yield f"{follower} leaves the ISR", after(requests.alter_isr, leader, without(isr, (follower,)))
        else:
            yield (
                f"{follower} catches up",
                _with_log(after(requests.alter_isr, leader, (*isr, follower)), log, follower),
            )


def _find_violation(event: str, state: State) -> str | None:
    partition, acknowledged = state.metadata.partition, state.acknowledged
    complete = [number for number, log in enumerate(state.logs) if log[: len(acknowledged)] == acknowledged]
    if not partition.has_leader:
        return "all replicas have reported, but none leads" if event == REPORT and not state.metadata.fenced else None
    if not partition.losses:
        return None if partition.leader in complete else "acknowledged records are lost without a stored loss"
    if partition.losses[-1].end_offset != len(state.logs[partition.leader]):
        return "the stored loss is not at the leader's end"
    if not state.has_lost_power and event != FORCE:
        return "a loss is stored although only processes have died"
    awaited = [each for each in complete if each in state.last_isr or each not in state.metadata.fenced]
    if awaited and partition.leader not in complete and partition.leader_recovery_state != RECOVERING:
        return "an election without an alert erases acknowledged records that a replica has"
    return None


def _accept_loss(state: State) -> State:
    partition = state.metadata.partition
    if not partition.losses:
        return state
    pairs = takewhile(
        lambda pair: pair[0] == pair[1], zip(state.acknowledged, state.logs[partition.leader], strict=False)
    )
    metadata = state.metadata._replace(partition=replace(partition, losses=(), leader_recovery_state=RECOVERED))
    return state._replace(metadata=metadata, acknowledged=tuple(epoch for epoch, _ in pairs))


def _note_isr(state: State) -> State:
    partition, _, min_isr, has_elr = state.metadata
    is_new = partition.has_leader and (partition.losses or len(partition.isr) >= (min_isr if has_elr else 1))
    return state._replace(last_isr=frozenset(partition.isr)) if is_new else state


def _renumber_epochs(state: State) -> State:
    """Only their order matters, so the number of states is finite."""
    partition = state.metadata.partition
    rank = sorted({partition.leader_epoch}.union(state.acknowledged, *state.logs)).index
    metadata = state.metadata._replace(partition=replace(partition, leader_epoch=rank(partition.leader_epoch)))
    logs = tuple(tuple(map(rank, log)) for log in state.logs)
    return state._replace(metadata=metadata, logs=logs, acknowledged=tuple(map(rank, state.acknowledged)))


def explore_logs(count: int, depth: int) -> Exploration:
    replicas = tuple(range(count))
    directories = tuple(map(Directory.HOME.id_on, replicas))
    partition = PartitionRegistration(replicas=replicas, directories=directories, isr=replicas, leader=0)
    logs, isr = ((0,),) * count, frozenset(replicas)
    traces = {
        State(Metadata(partition, frozenset(), min_isr, has_elr), logs, logs[0], isr): f"{min_isr=}, {has_elr=}"
        for min_isr in (1, 2)[:count]
        for has_elr in (True, False)
    }
    frontier, transitions, decide = list(traces), 0, cache(_decide)
    for _ in range(depth):
        states, frontier = frontier, []
        for state in states:
            for event, after in _events(state, decide):
                transitions += 1
                if problem := _find_violation(event, after):
                    return Exploration(len(traces), transitions, violation=f"{problem}: {traces[state]}; {event}")
                if after not in traces and (after := _renumber_epochs(_accept_loss(_note_isr(after)))) not in traces:
                    traces[after] = f"{traces[state]}; {event}"
                    frontier.append(after)
    return Exploration(len(traces), transitions, is_complete=not frontier)
