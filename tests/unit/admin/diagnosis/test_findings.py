"""Each mistake, made alone in an otherwise healthy cluster, produces its own finding and no other."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

import msgspec
import pytest

from admin.diagnosis.finding import Severity
from admin.diagnosis.findings import findings
from admin.diagnosis.findings.clients import GENERATIONS_MANY
from admin.diagnosis.snapshot import (
    Broker,
    Clock,
    Descriptors,
    Group,
    LogDir,
    OpenTransaction,
    Outcome,
    Partition,
    Probe,
    Snapshot,
    Topic,
    Uncleanable,
    UnusableLog,
)
from client.advice import advising_for
from protocol.extensions.log_recovery import RecoveryStatus
from protocol.extensions.safeguards import Blockage, Safeguard
from protocol.extensions.scrub_status import ScrubStatus
from protocol.extensions.tiering_status import STORE_ERROR_KEY, TieredPartition
from protocol.internal_topics import INTERNAL_TOPICS
from tests.support.cluster_snapshots import from_json, to_json
from tests.unit.admin.diagnosis.healthy import DAY, GB, NOW_MS, SECOND, broker, healthy, probe, topic

Break = Callable[[Snapshot], object]


def at(snapshot: Snapshot, number: int) -> Broker:
    return next(each for each in snapshot.brokers if each.id == number)


def advertised(snapshot: Snapshot, outcome: Outcome) -> Probe:
    tried = at(snapshot, 2).probe
    assert tried is not None
    tried.outcome = outcome
    return tried


def away(snapshot: Snapshot, number: int) -> None:
    """One broker has stopped, and the others lead its partitions."""
    snapshot.brokers.remove(at(snapshot, number))
    for each in (part for found in snapshot.topics for part in found.partitions):
        each.isr = [replica for replica in each.isr if replica != number]
        each.leader = each.isr[0]


def safeguard(reason: str, subject: str) -> Break:
    return lambda snapshot: at(snapshot, 2).safeguards.append(Safeguard(reason=reason, subject=subject, detail="why"))


def bootstrap_fails(outcome: Outcome, protocol: str = "PLAINTEXT") -> Break:
    def change(snapshot: Snapshot) -> None:
        snapshot.bootstrap = [probe("kafka-1", outcome)]
        snapshot.security_protocol = protocol
        snapshot.brokers, snapshot.topics, snapshot.quorum = [], [], None

    return change


def listens_at_localhost(snapshot: Snapshot) -> None:
    at(snapshot, 2).probe = probe("localhost", ip="127.0.0.1")


def same_address(snapshot: Snapshot) -> None:
    at(snapshot, 3).host = "kafka-2"


def certificate(left_ms: int) -> Break:
    return lambda snapshot: setattr(at(snapshot, 1).probe, "certificate_ends_ms", NOW_MS + left_ms)


def offline(snapshot: Snapshot) -> None:
    part = snapshot.topics[2].partitions[0]
    part.leader, part.isr = None, [3]


def lags(snapshot: Snapshot) -> None:
    snapshot.topics[2].partitions[0].isr = [1, 2]


def under_min_isr(snapshot: Snapshot) -> None:
    snapshot.topics[1].partitions[0].isr = [1]


def min_isr_of_all(snapshot: Snapshot) -> None:
    snapshot.topics[1].min_isr = 3


def one_replica(snapshot: Snapshot) -> None:
    for each in snapshot.topics[0].partitions:
        each.replicas = each.isr = each.replicas[:1]


def alone(snapshot: Snapshot) -> None:
    """The most common mistake in forums: a single broker with the replication factors of a cluster."""
    snapshot.brokers, snapshot.topics = [broker(1)], []


def voter(silent_ms: int, lag: int = 0) -> Break:
    def change(snapshot: Snapshot) -> None:
        assert snapshot.quorum is not None
        last = snapshot.quorum.voters[2]
        last.last_fetch_ms -= silent_ms
        last.caught_up_ms -= max(silent_ms, 60 * SECOND * bool(lag))
        last.log_end_offset -= lag

    return change


def fenced(snapshot: Snapshot) -> None:
    snapshot.brokers.append(Broker(id=4, host="kafka-4", port=9092, is_fenced=True))


def lost_disk(snapshot: Snapshot) -> None:
    """Controller 3 has come back with an empty disk."""
    assert snapshot.quorum is not None
    snapshot.quorum.observers = [msgspec.structs.replace(snapshot.quorum.voters[2])]
    voter(silent_ms=90 * SECOND)(snapshot)


def level(snapshot: Snapshot) -> None:
    snapshot.finalized["metadata.version"] = 25


def older(snapshot: Snapshot) -> None:
    at(snapshot, 3).supported["metadata.version"] = 25


def disk(usable: int) -> Break:
    return lambda snapshot: setattr(at(snapshot, 1).log_dirs[0], "usable_bytes", usable)


def open_transaction(**fields: object) -> Break:
    known = {
        "transactional_id": "payments",
        "state": "Ongoing",
        "started_ms": NOW_MS - 20 * SECOND,
        "timeout_ms": 60 * SECOND,
        "is_part": True,
        "is_confirmed": True,
        **fields,
    }

    def change(snapshot: Snapshot) -> None:
        snapshot.transactions = [
            OpenTransaction(topic="orders", partition=0, producer_id=7, start_offset=5, last_write_ms=NOW_MS, **known)  # type: ignore[arg-type]
        ]

    return change


def group(**fields: object) -> Break:
    return lambda snapshot: snapshot.groups.append(Group(id="readers", **fields))  # type: ignore[arg-type]


def tiered_topic_without_store(snapshot: Snapshot) -> None:
    tiering({})(snapshot)
    snapshot.topics[0].is_tiered = True


def tiering(errors: dict[int, str], stalled_ms: int = 0) -> Break:
    def change(snapshot: Snapshot) -> None:
        for each in snapshot.brokers:
            each.configs["metrics.port"] = "9404"
        for number, error in errors.items():
            at(snapshot, number).configs[STORE_ERROR_KEY] = error
        at(snapshot, 1).tiered_with_lag = [
            TieredPartition(topic="orders", partition=0, local_start_offset=0, lag_bytes=GB, stalled_ms=stalled_ms)
        ]

    return change


BROKEN: Final[dict[str, Break]] = {
    "bootstrap-unknown-name": bootstrap_fails(Outcome.UNKNOWN_NAME),
    "bootstrap-refused": bootstrap_fails(Outcome.REFUSED),
    "bootstrap-timeout": bootstrap_fails(Outcome.TIMEOUT),
    "bootstrap-not-kafka": bootstrap_fails(Outcome.NOT_KAFKA),
    "bootstrap-controller": bootstrap_fails(Outcome.CONTROLLER),
    "bootstrap-wants-tls": bootstrap_fails(Outcome.WANTS_TLS),
    "bootstrap-no-tls": bootstrap_fails(Outcome.NO_TLS, "SSL"),
    "bootstrap-wants-login": bootstrap_fails(Outcome.WANTS_LOGIN),
    "advertised-unknown-name": lambda snapshot: advertised(snapshot, Outcome.UNKNOWN_NAME),
    "advertised-refused": lambda snapshot: advertised(snapshot, Outcome.REFUSED),
    "advertised-localhost": listens_at_localhost,
    "advertised-twice": same_address,
    "certificate-expires": certificate(9 * DAY),
    "certificate-expired": certificate(-DAY),
    "no-metadata": lambda snapshot: snapshot.unknown.update(metadata="no brokers"),
    "quorum-without-leader": lambda snapshot: setattr(snapshot, "no_quorum", "no answer in time"),
    "voter-silent": voter(silent_ms=90 * SECOND),
    "voter-lost-disk": lost_disk,
    "voter-lags": voter(silent_ms=0, lag=40),
    "broker-fenced": fenced,
    "upgrade-not-finalized": level,
    "brokers-of-two-releases": older,
    "partition-offline": offline,
    "under-min-isr": under_min_isr,
    "under-replicated": lags,
    "min-isr-without-reserve": min_isr_of_all,
    "internal-topic-replicas": one_replica,
    "internal-topic-impossible": alone,
    "internal-topic-expires": lambda snapshot: snapshot.topics[0].expiry.update({"cleanup.policy": "delete"}),
    "log-dir-offline": lambda snapshot: at(snapshot, 1).log_dirs.append(LogDir(path="/b", error="KAFKA_STORAGE_ERROR")),
    "log-unusable": lambda snapshot: snapshot.unusable_logs.append(UnusableLog(leader=2, partition="orders-0")),
    "disk-nearly-full": disk(5 * GB),
    "descriptors-nearly-used": lambda snapshot: snapshot.descriptors.append(
        Descriptors(of="broker 2", used=900, limit=1024)
    ),
    "log-not-compacted": lambda snapshot: snapshot.uncleanable.append(
        Uncleanable(of="broker 2", partition="users-0", why="the checksum of the batch is wrong")
    ),
    "repair-running": lambda snapshot: setattr(at(snapshot, 2), "scrub", ScrubStatus(holes=1)),
    "scrub-overdue": lambda snapshot: setattr(at(snapshot, 2), "scrub", ScrubStatus(is_overdue=True)),
    "tiered-store-unusable": tiering({1: "the bucket b does not exist", 2: "", 3: ""}, stalled_ms=DAY),
    "tiered-storage-on-some-brokers": tiering({1: "", 2: ""}),
    "tiered-storage-on-no-broker": tiered_topic_without_store,
    "tiered-reads-fail": lambda snapshot: at(snapshot, 1).tiered_with_read_errors.append(
        TieredPartition(topic="orders", partition=0, local_start_offset=9, read_error="an object does not exist")
    ),
    "tiered-copy-stalled": tiering({1: "", 2: "", 3: ""}, stalled_ms=DAY),
    "setting-unusable": safeguard("setting-unusable", "broker 2 cordoned.log.dirs"),
    "log-folder-taken": safeguard("log-folder-taken", "orders-0"),
    "scrub-incomplete": safeguard("scrub-incomplete", "orders-0"),
    "log-missing": safeguard("log-missing", "orders-0"),
    "retention-paused": safeguard("retention-paused", "barnabas.retention.paused"),
    "clock-stepped": safeguard("clock-stepped", "the wall clock"),
    "remote-copy-unreadable": safeguard("remote-copy-unreadable", "orders-0"),
    "tiering-off-unconfirmed": safeguard("tiering-off-unconfirmed", "orders"),
    "remote-segments-missing": safeguard("remote-segments-missing", "orders-0@70"),
    "remote-segments-unreferenced": safeguard("remote-segments-unreferenced", "orders-0@70"),
    "clocks-differ": lambda snapshot: snapshot.clocks.append(Clock(of="broker 2", ahead_ms=-90_000, precision_ms=5)),
    "transaction-hangs": open_transaction(state="CompleteAbort"),
    "transaction-overdue": open_transaction(started_ms=NOW_MS - 600 * SECOND),
    "group-not-ready": group(not_ready="it reads orders, which does not exist"),
    "dead-letter-topic-unusable": lambda snapshot: snapshot.dead_letter_problems.update(workers="it is missing"),
    "group-rebalances": group(generations=12, minutes=9.5, why="reader-1 at 10.0.0.9 left"),
}
"""For each finding, the function that breaks a healthy cluster to produce it."""
BRINGS: Final = {"under-min-isr": {"under-replicated"}}
"""Additional findings that a mistake correctly causes."""


def kinds(snapshot: Snapshot) -> set[str]:
    return {each.kind for each in findings(snapshot)}


@pytest.mark.parametrize("reason", ["foreign-folder", "stray-log"])
def test_a_kept_folder_is_a_note_with_the_command_that_moves_it(reason: str) -> None:
    snapshot = healthy()
    safeguard(reason, "/my data/2024-01")(snapshot)
    (found,) = findings(snapshot)
    assert found.severity is Severity.NOTE and "mv '/my data/2024-01' DESTINATION" in found.remedy


def test_a_long_downtime_is_a_note_without_an_alert() -> None:
    snapshot = healthy()
    safeguard("long-downtime", "the wall clock")(snapshot)
    (found,) = findings(snapshot)
    assert found.severity is Severity.NOTE and not found.kind.alerts


def test_a_healthy_cluster_has_no_findings() -> None:
    assert findings(healthy()) == []


@pytest.mark.parametrize("kind", BROKEN)
def test_a_mistake_is_found_and_no_other(kind: str) -> None:
    snapshot = healthy()
    BROKEN[kind](snapshot)
    assert kinds(snapshot) == {kind, *BRINGS.get(kind, ())}
    for each in findings(snapshot):
        assert each.severity is not Severity.NOTE
        assert each.remedy
    assert from_json(to_json(snapshot)) == snapshot


@pytest.mark.parametrize(
    "change",
    [
        open_transaction(),
        open_transaction(is_confirmed=False, state="CompleteAbort"),
        group(generations=9, minutes=10.0),
        group(states=["PreparingRebalance", "Stable"], seconds=0.5),
        disk(55 * GB),
        tiering({1: "", 2: "", 3: ""}, stalled_ms=60 * SECOND),
        lambda snapshot: snapshot.clocks.append(Clock(of="broker 1", ahead_ms=9_000, precision_ms=8_000)),
        lambda snapshot: snapshot.topics.append(topic("new", 1)),
    ],
)
def test_normal_conditions_are_no_findings(change: Break) -> None:
    snapshot = healthy()
    change(snapshot)
    assert findings(snapshot) == []


def test_a_lost_directory_is_named_and_not_each_of_its_logs() -> None:
    snapshot = healthy()
    BROKEN["log-unusable"](snapshot)
    at(snapshot, 2).log_dirs.append(LogDir(path="/b", error="KAFKA_STORAGE_ERROR"))
    assert kinds(snapshot) == {"log-dir-offline"}


def test_a_broker_that_has_ended_is_named_once_however_many_replicas_it_had() -> None:
    snapshot = healthy()
    away(snapshot, 3)
    (found,) = findings(snapshot)
    assert found.kind == "under-replicated"
    assert "6 replicas on broker 3 are offline" in found.text


def test_only_replicas_that_can_lead_without_loss_are_advised_to_return() -> None:
    snapshot = healthy()
    part = snapshot.topics[2].partitions[0]
    part.leader, part.isr, part.heirs = None, [], [3]
    (found,) = findings(snapshot)
    assert found.remedy.startswith("start broker 3 again, with its disks")


def test_the_choice_of_an_unclean_election_names_the_log_ends() -> None:
    snapshot = healthy()
    offline(snapshot)
    name = f"{snapshot.topics[2].name}-0"
    for number, end_offset in ((1, 70), (2, 90)):
        at(snapshot, number).recovery = RecoveryStatus(end_offsets={name: end_offset})
    (found,) = findings(snapshot)
    assert f"({name} ends at 70 on broker 1, {name} ends at 90 on broker 2)" in found.remedy


def test_adjustments_after_a_loss_are_a_note() -> None:
    snapshot = healthy()
    at(snapshot, 2).recovery = RecoveryStatus(adjustments="group offsets moved back: 1")
    (found,) = findings(snapshot)
    assert found.severity is Severity.NOTE and "group offsets moved back: 1" in found.text


def test_a_broker_that_is_only_away_counts_for_new_internal_topics() -> None:
    snapshot = healthy()
    snapshot.topics = []
    at(snapshot, 3).is_fenced = True
    assert "internal-topic-impossible" not in {each.kind for each in findings(snapshot)}
    snapshot.brokers.remove(at(snapshot, 2))
    remedies = [each.remedy for each in findings(snapshot) if each.kind == "internal-topic-impossible"]
    assert [each.startswith("start 1 more broker") and each.endswith("=2") for each in remedies] == [True] * 2


def test_a_check_that_could_not_run_is_a_note_and_comes_last() -> None:
    snapshot = healthy()
    snapshot.unknown["groups"] = "CLUSTER_AUTHORIZATION_FAILED"
    offline(snapshot)
    assert [each.severity for each in findings(snapshot)] == [Severity.CRITICAL, Severity.NOTE]


def test_a_dead_address_beside_one_that_answers_is_a_warning() -> None:
    snapshot = healthy()
    snapshot.bootstrap.append(probe("kafka-9", Outcome.REFUSED))
    assert [(each.kind, each.severity) for each in findings(snapshot)] == [("bootstrap-refused", Severity.WARNING)]


def test_a_lone_broker_is_told_to_advertise_where_it_was_reached() -> None:
    snapshot = healthy()
    snapshot.brokers = [at(snapshot, 2)]
    advertised(snapshot, Outcome.REFUSED)
    snapshot.bootstrap = [probe("kafka.example", port=19092)]
    (remedy,) = (each.remedy for each in findings(snapshot) if each.kind == "advertised-refused")
    assert remedy.endswith("advertised.listeners=PLAINTEXT://kafka.example:19092")
    assert "if it is down" not in remedy


def test_brokers_on_the_machine_of_the_client_may_advertise_localhost() -> None:
    snapshot = healthy()
    snapshot.bootstrap = [probe("localhost", ip="127.0.0.1")]
    for each in snapshot.brokers:
        each.host, each.port = "localhost", 9092 + each.id
        each.probe = probe("localhost", port=each.port, ip="127.0.0.1")
    assert findings(snapshot) == []


def test_topics_may_have_any_name() -> None:
    snapshot = healthy()
    snapshot.topics.append(Topic(name="a-b_c.d", partitions=snapshot.topics[0].partitions))
    offline(snapshot)
    assert kinds(snapshot) == {"partition-offline"}


def test_the_commands_of_remedies_work_when_copied() -> None:
    """The commands name the address that responded and the credentials file, and are quoted for a shell."""
    snapshot = healthy()
    snapshot.bootstrap.insert(0, probe("kafka-9", Outcome.REFUSED))
    snapshot.groups = [Group(id="it's all", generations=GENERATIONS_MANY, minutes=10)]
    offline(snapshot)
    with advising_for("kafka-9:9092,kafka-1:9092", "client.properties"):
        remedies = {each.kind: each.remedy for each in findings(snapshot)}
    reach = "-b kafka-1:9092 --command-config client.properties"
    assert remedies["group-rebalances"].endswith(f"""barnabas explain group 'it'"'"'s all' {reach}""")
    assert re.search(rf"barnabas cluster elect --unclean [\w:. -]+ {reach}$", remedies["partition-offline"])


@pytest.mark.parametrize(("is_barnabas", "is_set"), [(True, False), (True, True), (False, False)])
def test_an_internal_topic_that_follows_the_offsets_topic(is_barnabas, is_set):
    def configure(snapshot):
        for each in snapshot.brokers:
            each.configs = {"offsets.topic.replication.factor": "1", "transaction.state.log.replication.factor": "3"}
            each.configs |= {"metrics.port": "-1"} if is_barnabas else {}
            each.default_keys = ["transaction.state.log.min.isr"]
            each.default_keys += [] if is_set else ["transaction.state.log.replication.factor"]
        return [each.text for each in findings(snapshot) if each.kind.startswith("internal-topic")]

    follows = is_barnabas and not is_set
    small = healthy()
    alone(small)
    assert ["cannot be created" in text for text in configure(small)] == ([] if follows else [True])
    grown = healthy()
    one_replica(grown)
    grown.topics = [msgspec.structs.replace(each, name="__transaction_state") for each in grown.topics[:1]]
    (text,) = configure(grown)
    assert ("It followed offsets.topic.replication.factor" in text) == follows


def test_an_empty_broker_points_to_a_rebalance_unless_it_is_cordoned() -> None:
    snapshot = healthy()
    snapshot.brokers.append(broker(4))
    (found,) = findings(snapshot)
    assert (found.severity, found.text) == (Severity.NOTE, "broker 4 has no replicas")
    assert "barnabas cluster rebalance --dry-run" in found.remedy
    at(snapshot, 4).log_dirs[0].is_cordoned = True
    assert kinds(snapshot) == {"broker-cordoned"}


@pytest.mark.parametrize(("partitions", "expected"), [(3, {"cluster-unbalanced"}), (1, set())])
def test_an_overloaded_broker_is_a_finding_only_if_a_plan_helps(partitions: int, expected: set[str]) -> None:
    snapshot = healthy()
    snapshot.topics.append(large := topic("large", partitions=partitions))
    for each in large.partitions:
        each.leader, each.replicas, each.isr, each.size_bytes = 1, [1], [1], GB
    assert kinds(snapshot) == expected


@pytest.mark.parametrize("name", INTERNAL_TOPICS)
def test_every_internal_topic_with_too_few_replicas_is_named(name):
    snapshot = healthy()
    single = Topic(name=name, partitions=[Partition(number=0, leader=1, replicas=[1], isr=[1])])
    snapshot.topics = [*(each for each in snapshot.topics if each.name != name), single]
    (found,) = [each for each in findings(snapshot) if each.kind == "internal-topic-replicas"]
    assert found.text.startswith(f"topic {name} has only 1 replica") and name in found.remedy


def remedy_of(snapshot, kind):
    (remedy,) = (each.remedy for each in findings(snapshot) if each.kind == kind)
    return remedy


def test_a_lost_broker_with_replicas_is_decommissioned_and_not_unregistered():
    snapshot = healthy()
    fenced(snapshot)
    assert "cluster unregister 4" in remedy_of(snapshot, "broker-fenced")
    snapshot.topics[2].partitions[0].replicas = [1, 2, 4]
    assert "cluster decommission 4" in remedy_of(snapshot, "broker-fenced")


def test_no_election_is_advised_for_a_partition_with_one_replica():
    snapshot = healthy()
    offline(snapshot)
    snapshot.topics[2].partitions[0].replicas = [3]
    remedy = remedy_of(snapshot, "partition-offline")
    assert "no other replica" in remedy and "elect" not in remedy


@pytest.mark.parametrize(("is_automatic", "expected"), [("true", set()), ("false", {"cluster-unbalanced"})])
def test_leaders_that_return_by_themselves_need_no_rebalance(is_automatic, expected):
    snapshot = healthy()
    snapshot.topics += [topic(f"t{number}", partitions=3) for number in range(20)]
    for each in (partition for found in snapshot.topics for partition in found.partitions):
        each.leader = 1
    at(snapshot, 1).configs["auto.leader.rebalance.enable"] = is_automatic
    assert kinds(snapshot) == expected


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ({"states": ["PreparingRebalance"], "seconds": 6, "rebalancing_s": 30}, [(Severity.NOTE, False)]),
        ({"states": ["PreparingRebalance"], "seconds": 6, "rebalancing_s": 200}, [(Severity.WARNING, True)]),
        ({"generations": 12, "minutes": 9, "why": "member m missed its session timeout"}, [(Severity.WARNING, False)]),
        ({"generations": 12, "minutes": 9, "quiet_s": 60}, [(Severity.WARNING, True)]),
        ({"generations": 12, "minutes": 2, "quiet_s": 60}, []),
    ],
    ids=["dead", "stuck", "crashing", "slow", "deployed"],
)
def test_only_slow_consumers_get_advice_on_polling(facts, expected):
    snapshot = healthy()
    group(**facts)(snapshot)
    assert [(each.severity, "max.poll" in each.remedy) for each in findings(snapshot)] == expected


@pytest.mark.parametrize(("min_isr", "expected"), [("1", [("min-isr-one", Severity.NOTE)]), ("2", [])])
def test_three_replicas_of_which_one_may_acknowledge_get_a_note(min_isr, expected):
    snapshot = healthy()
    at(snapshot, 1).configs["min.insync.replicas"] = min_isr
    assert [(each.kind, each.severity) for each in findings(snapshot)] == expected


@pytest.mark.parametrize(
    ("blockage", "advice"),
    [
        (Blockage(is_only_replica=True, trim_offset=70), {"fsck", "--before=70"}),
        (Blockage(is_only_replica=True), {"fsck"}),
        (Blockage(), {"fsck", "other replicas"}),
    ],
)
def test_missing_records_are_critical_if_they_block_clients(blockage, advice):
    snapshot = healthy()
    safeguard("records-missing", "orders-1")(snapshot)
    blocked = Safeguard(reason="records-missing", subject="orders-0", detail="why", blockage=blockage)
    at(snapshot, 2).safeguards.append(blocked)
    critical, warning = findings(snapshot)
    assert (critical.severity, warning.severity) == (Severity.CRITICAL, Severity.WARNING)
    assert {each for each in ("fsck", "--before=70", "other replicas", "backup") if each in critical.remedy} == advice


def test_a_voter_that_has_never_caught_up_is_not_behind_for_decades():
    snapshot = healthy()
    voter(silent_ms=0, lag=40)(snapshot)
    snapshot.quorum.voters[2].caught_up_ms = -1
    (found,) = findings(snapshot)
    assert found.text.endswith("not been up to date since the last controller election")


@pytest.mark.parametrize(
    ("default", "replicas", "is_named"),
    [("3", [1], True), ("3", [1, 2], True), ("3", [1, 2, 3], False), ("1", [1], False), ("4", [1, 2, 3], False)],
)
def test_a_topic_with_fewer_replicas_than_a_possible_default_gets_a_note(default, replicas, is_named):
    snapshot = healthy()
    at(snapshot, 2).configs["default.replication.factor"] = default
    snapshot.topics.append(
        Topic(name="old", partitions=[Partition(number=0, leader=1, replicas=replicas, isr=replicas)])
    )
    found = [(each.kind, each.severity, each.text.endswith(": old")) for each in findings(snapshot)]
    assert found == [("topic-replicas", Severity.NOTE, True)] * is_named
