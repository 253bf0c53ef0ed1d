"""A remedy has the commands of the cluster's setup, and none that its state would refuse."""

import re

import pytest

from admin.diagnosis import kinds
from admin.diagnosis.findings import findings
from admin.diagnosis.findings.disk_space import advise_freeing, find_local_retention
from admin.diagnosis.remedy import format_remedy
from admin.diagnosis.snapshot import AccessOutcome, AccessProbe, Outcome, Snapshot
from client.advice import advising_for, advising_viewer, command
from commands.connecting.caller import COMPOSE_SERVICE, detect_caller
from commands.connecting.target import Target
from config.migration import SOURCE_KEY
from protocol.extensions.safeguards import Blockage, Reason, Safeguard
from protocol.extensions.tiering_status import STORE_ERROR_KEY
from tests.unit.admin.diagnosis.healthy import GB, broker, healthy, probe, topic
from tests.unit.admin.diagnosis.test_findings import BROKEN
from tests.unit.admin.diagnosis.test_problems import list_problems, with_stopped_node

SETUPS = {
    "unknown": {},
    "system": {"barnabas.cluster.id": "id", "ssl.keystore.location": "/etc/barnabas/node.pem"},
    "folder": {"barnabas.cluster.id": "id", "ssl.keystore.location": "/home/ann/node/node.pem"},
    "compose": {"barnabas.compose.project": "shop", "controller.quorum.voters": "1@n1:9093, 2@n2:9093,3@n3:9093"},
}


def set_up(snapshot, setup):
    snapshot.brokers[0].configs |= SETUPS[setup]
    return snapshot


def list_commands(problem):
    return [each.text for each in problem.remedy if each.is_command]


@pytest.mark.parametrize(
    ("setup", "expected"),
    [
        ("unknown", []),
        (
            "system",
            ["sudo journalctl -n 50 -u barnabas", "sudo barnabas service start", "sudo barnabas join 2 kafka-2"],
        ),
        ("folder", ['tail -n 50 "$BARNABAS_DIR/node.log"', "barnabas service start", "barnabas join 2 kafka-2"]),
        ("compose", ["docker compose -p shop logs --tail 50 n2", "docker compose -p shop start n2"]),
    ],
)
def test_the_commands_for_a_stopped_node(setup, expected):
    problem, *_ = list_problems(set_up(with_stopped_node(), setup))
    assert list_commands(problem) == expected


@pytest.mark.parametrize("obstacle", [None, "fixed voters", "cordoned", "full"])
def test_a_decommission_needs_another_broker_and_a_vote_that_can_be_removed(obstacle):
    snapshot = with_stopped_node()
    snapshot.finalized["kraft.version"] = int(obstacle != "fixed voters")
    snapshot.brokers.append(spare := broker(4))
    spare.log_dirs[0].is_cordoned = obstacle == "cordoned"
    spare.log_dirs[0].usable_bytes *= obstacle != "full"
    [fenced] = [each for each in findings(snapshot) if each.kind == kinds.BROKER_FENCED]
    assert ("cluster decommission 2" in fenced.remedy) == (obstacle is None)


@pytest.mark.parametrize("has_hidden_topics", [False, True])
def test_a_node_without_replicas_and_vote_is_unregistered_rather_than_started(has_hidden_topics):
    snapshot = set_up(healthy(), "system")
    snapshot.brokers.append(retired := broker(4))
    retired.is_fenced, retired.probe, snapshot.controllers = True, None, [1, 2, 3, 4]
    snapshot.unknown = {"1 topic": "denied"} if has_hidden_topics else {}
    [commands] = [list_commands(each) for each in list_problems(snapshot) if each.text.startswith("Node 4")]
    unregister = [f"barnabas cluster unregister 4{option} -b kafka-1:9092" for option in ("", " --controller")]
    assert not set(commands) & set(unregister) if has_hidden_topics else commands[:2] == unregister


def without_quorum():
    snapshot = healthy()
    snapshot.quorum, snapshot.no_quorum = None, "127.0.0.1:19092: timed out"
    snapshot.topics += [topic("_schemas"), topic("payments"), topic("refunds")]
    snapshot.brokers[0].unknown["groups"] = "127.0.0.1:19092: timed out"
    for each in snapshot.brokers[1:]:
        each.is_fenced, each.probe = True, None
    for each in snapshot.topics:
        each.min_isr = 2
        for partition in each.partitions:
            partition.leader, partition.isr = 1, [1]
    return snapshot


@pytest.mark.parametrize("has_resigned", [False, True])
@pytest.mark.parametrize("setup", SETUPS)
def test_two_stopped_nodes_can_only_be_started_and_the_topics_of_the_user_come_first(setup, has_resigned):
    snapshot = set_up(without_quorum(), setup)
    if not has_resigned:
        snapshot.quorum, snapshot.no_quorum, snapshot.brokers[0].unknown = healthy().quorum, "", {}
    problems = list_problems(snapshot)
    assert len([line for each in problems for line in list_commands(each)]) == (0 if setup == "unknown" else 2)
    assert [each.split()[3] for each in problems[0].details if "acks=all" in each] == ["orders", "payments", "refunds"]
    assert "127.0.0.1" not in str(problems)


@pytest.mark.parametrize("kind", BROKEN)
def test_no_change_of_metadata_is_suggested_without_a_quorum(kind):
    snapshot = healthy()
    BROKEN[kind](snapshot)
    snapshot.no_quorum = "no leader"
    text = "\n".join(each.remedy + format_remedy(each.last_resort) for each in findings(snapshot))
    changes = ("config set", "config unset", "cluster elect", "cluster reassign", "cluster upgrade", "decommission 3")
    assert [each for each in changes if f"barnabas {each}" in text] == []


@pytest.mark.parametrize("setup", SETUPS)
@pytest.mark.parametrize("kind", BROKEN)
def test_the_advice_names_every_placeholder_of_its_commands(kind, setup):
    snapshot = healthy()
    BROKEN[kind](snapshot)
    for each in findings(set_up(snapshot, setup) if snapshot.brokers else snapshot):
        for advice, lines in re.findall(r"^(\S.*):((?:\n  .*)+)", each.remedy, re.MULTILINE):
            assert [word for word in lines.split() if re.fullmatch("[A-Z_]{2,}", word) and word not in advice] == []


@pytest.mark.parametrize("name", ["USER", "DIR", "TIME"])
def test_a_topic_is_not_taken_for_a_placeholder(name):
    snapshot = healthy()
    snapshot.topics[2].name, snapshot.topics[2].min_isr = name, 3
    [finding] = findings(snapshot)
    assert finding.remedy == (
        f"let it tolerate one failure:\n  barnabas config set topic {name} min.insync.replicas=2 -b kafka-1:9092"
    )


def test_a_name_is_not_taken_for_a_command_that_needs_a_quorum():
    snapshot = healthy()
    snapshot.no_quorum, snapshot.dead_letter_problems = "no leader", {"barnabas topic create": "its topic is missing"}
    [finding] = [each for each in findings(snapshot) if each.kind == kinds.DEAD_LETTER_TOPIC_UNUSABLE]
    assert "barnabas config get group 'barnabas topic create'" in finding.remedy


@pytest.mark.parametrize("service", ["client_listener", "registry"])
def test_a_failing_service_of_a_node_in_a_folder_has_no_journal(service):
    snapshot = set_up(healthy(), "folder")
    setattr(snapshot.brokers[0], service, AccessProbe("kafka-1", 9094, AccessOutcome.FAILS, "closed"))
    [problem] = list_problems(snapshot)
    assert list_commands(problem)[0] == 'tail -n 50 "$BARNABAS_DIR/node.log"'


@pytest.mark.parametrize("has_running_replica", [False, True])
def test_an_unclean_election_needs_a_running_replica(has_running_replica):
    snapshot = with_stopped_node()
    snapshot.brokers[2].is_fenced = not has_running_replica
    partition = snapshot.topics[2].partitions[0]
    partition.leader, partition.replicas, partition.isr = None, [2, 3], [2]
    [offline] = [each for each in findings(snapshot) if each.kind == kinds.PARTITION_OFFLINE]
    assert ("elect --unclean" in offline.remedy) == has_running_replica


@pytest.mark.parametrize("error", ["connection refused", ""])
def test_a_stopped_store_is_one_problem_and_a_leader_needs_no_election(error):
    snapshot = healthy()
    for each in snapshot.brokers:
        each.configs[STORE_ERROR_KEY] = error
    snapshot.brokers[0].safeguards = [Safeguard(reason=Reason.REMOTE_COPY_UNREADABLE, subject="orders-0", detail="why")]
    [problem] = list_problems(snapshot)
    assert len(problem.details) == bool(error) and "replicas" not in str(problem) and not list_commands(problem)


@pytest.mark.parametrize(
    ("size_gb", "retention_ms", "is_offered"),
    [(40, -1, True), (40, 10**9, True), (40, 1000, False), (40, None, False), (1, -1, False)],
)
def test_records_are_offered_for_deletion_only_if_that_can_free_the_disk(size_gb, retention_ms, is_offered):
    snapshot = healthy()
    snapshot.brokers[0].log_dirs[0].usable_bytes = GB
    snapshot.topics[2].partitions[0].size_bytes, snapshot.topics[2].retention_ms = size_gb * GB, retention_ms
    [problem] = list_problems(snapshot)
    expected = "config set topic orders retention.ms=86400000" if is_offered else "topic describe"
    assert list_commands(problem) == [f"barnabas {expected} -b kafka-1:9092"]


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, 5000),
        ({SOURCE_KEY: None}, 5000),
        ({SOURCE_KEY: "another cluster"}, None),
        ({"cleanup.policy": "compact"}, None),
        ({"remote.storage.enable": "true"}, None),
    ],
)
def test_the_retention_of_a_topic_counts_only_if_it_frees_the_disk(settings, expected):
    assert find_local_retention({"cleanup.policy": "delete", "retention.ms": "5000"} | settings) == expected


@pytest.mark.parametrize(
    ("reason", "subject"),
    [
        (None, "a full disk"),
        (Reason.REMOTE_SEGMENTS_MISSING, "orders-0@70"),
        (Reason.TIERING_OFF_UNCONFIRMED, "orders"),
        (Reason.SETTING_UNUSABLE, "topic orders retention.ms"),
    ],
)
def test_a_remedy_that_deletes_from_a_protected_topic_begins_with_unprotect(reason, subject):
    snapshot = healthy()
    if reason is None:
        snapshot.brokers[0].log_dirs[0].usable_bytes = GB
        snapshot.topics[2].partitions[0].size_bytes, snapshot.topics[2].retention_ms = 40 * GB, -1
    else:
        snapshot.brokers[0].safeguards = [Safeguard(reason=reason, subject=subject, detail="")]
    snapshot.protected_topics = ["other"]
    [plain] = list_problems(snapshot)
    snapshot.protected_topics = ["orders"]
    [problem] = list_problems(snapshot)
    assert list_commands(problem) == ["barnabas topic unprotect orders -b kafka-1:9092", *list_commands(plain)]


def test_no_remedy_lets_an_internal_topic_lose_its_entries():
    def advise_on(reason, subject, **more):
        snapshot = healthy()
        snapshot.brokers[0].safeguards = [Safeguard(reason=reason, subject=subject, detail="", **more)]
        [problem] = list_problems(snapshot)
        return "\n".join(list_commands(problem))

    assert "set topic _schemas cleanup.policy=compact " in advise_on(
        Reason.SETTING_UNUSABLE, "topic _schemas cleanup.policy"
    )
    blockage = Blockage(trim_offset=7)
    assert "trim" in advise_on(Reason.SEGMENT_DAMAGED, "orders-0", blockage=blockage)
    assert "trim" not in advise_on(Reason.SEGMENT_DAMAGED, "__remote_log_metadata-0", blockage=blockage)


def test_no_shorter_retention_is_offered_while_retention_is_paused():
    snapshot = healthy()
    snapshot.topics[2].partitions[0].size_bytes, snapshot.topics[2].retention_ms = 40 * GB, -1
    full = snapshot.brokers[0]
    assert "retention.ms=1000" in format_remedy(advise_freeing(snapshot, full, 1000))
    full.safeguards = [Safeguard(reason=Reason.RETENTION_PAUSED, subject="barnabas.retention.paused", detail="")]
    assert "retention.ms=1000" not in format_remedy(advise_freeing(snapshot, full, 1000))


ADMIN = Target(config="/etc/barnabas/admin.properties", saved_as="/etc/barnabas/admin.properties")


@pytest.mark.parametrize(
    ("target", "variables", "parent", "is_watcher", "prefix"),
    [
        (ADMIN, {"SUDO_USER": "ann"}, 7, False, "sudo "),
        (ADMIN, {}, 1, True, "sudo "),
        (ADMIN, {}, 7, False, ""),
        (Target(), {"SUDO_USER": "ann"}, 7, False, ""),
        (Target(), {COMPOSE_SERVICE: "shop/tools"}, 0, False, "docker compose -p shop exec tools "),
        (Target(), {COMPOSE_SERVICE: "shop/tools"}, 7, False, ""),
    ],
)
def test_a_suggested_command_begins_as_the_user_has_run_this_one(
    monkeypatch, target, variables, parent, is_watcher, prefix
):
    monkeypatch.setattr("os.environ", variables)
    monkeypatch.setattr("os.getppid", lambda: parent)
    with advising_for(None, None, caller=detect_caller(target, has_own_address=False, is_watcher=is_watcher)):
        assert command("doctor") == f"{prefix}barnabas doctor"
        with advising_viewer(None):
            assert command("doctor") == "barnabas doctor"


@pytest.mark.parametrize("has_own_address", [False, True])
def test_only_an_address_from_the_compose_file_is_taken_for_a_service(monkeypatch, has_own_address):
    monkeypatch.setenv(COMPOSE_SERVICE, "shop/tools")
    snapshot = Snapshot(taken_ms=0, bootstrap=[probe("node1", Outcome.UNKNOWN_NAME)])
    with advising_for(None, None, caller=detect_caller(Target(), has_own_address=has_own_address, is_watcher=False)):
        [finding] = findings(snapshot)
    assert ("docker compose -p shop start node1" in finding.remedy) != has_own_address
