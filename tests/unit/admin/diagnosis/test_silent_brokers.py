"""A broker that does not respond is not checked, and hides nothing about the others."""

import threading
from contextlib import contextmanager
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from admin.diagnosis import open_transactions
from admin.diagnosis.findings import findings
from admin.diagnosis.snapshot import OpenTransaction
from admin.watch.checks import evaluate_snapshot
from admin.watch.tracker import ProblemTracker
from client.connection import Connection
from client.settings import Settings
from client.transactions import Listing, Transaction
from commands.main import main
from protocol.errors import ErrorCode
from protocol.extensions.node_status import REFUSALS, SAFEGUARDS, SCRUB
from protocol.extensions.tags import Tag
from protocol.messages.describe_configs import DescribeConfigsRequest
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest
from protocol.messages.describe_quorum import DescribeQuorumRequest
from protocol.messages.metadata import MetadataRequest
from tests.support.client_timeouts import without_socket_timeouts
from tests.support.waiting import DEADLINE_S
from tests.unit.admin.diagnosis.scripted_cluster import IDS, ScriptedCluster

WITHOUT_RETRIES = Settings()._replace(api_timeout_s=0.001)
PROBLEMS = {
    1: {"records-missing", "jobs-dropped 1", "group-stuck 1"},
    2: {"disk-failing", "jobs-dropped 2", "group-stuck 2"},
    3: {"log-missing", "jobs-dropped 3", "group-stuck 3"},
}


@pytest.fixture
def cluster():
    with ScriptedCluster().running() as cluster:
        for number, reason in zip(IDS, ("records-missing", "disk-failing", "log-missing"), strict=True):
            key = {"kind": "jobs-dropped", "group": str(number), "name": "orders"}
            cluster.statuses[number] = {
                SAFEGUARDS.key: [{"reason": reason, "subject": "orders-0", "detail": "why"}],
                REFUSALS.key: [{"key": key, "count": 1, "first_age_s": 0, "last_age_s": 0, "is_problem": True}],
            }
            cluster.tags[number] = {Tag.GROUP_BACKLOGS: [{"group": str(number), "kind": "group-stuck"}]}
        yield cluster


def is_no_probe(request):
    return not (isinstance(request, MetadataRequest) and request.topics == [])


def collect(cluster, silent=(), is_affected=is_no_probe):
    """The requests time out at once, and no others ever do."""
    ports, ask = {cluster.brokers[each].port for each in silent}, Connection._encode

    def ask_or_time_out(connection, request, *rest, **options):
        if connection.address.port in ports and request.SPEC.key != 18 and is_affected(request):
            raise TimeoutError("timed out")
        return ask(connection, request, *rest, **options)

    with without_socket_timeouts(), patch.object(Connection, "_encode", ask_or_time_out):
        return cluster.collect(WITHOUT_RETRIES)


def name_findings(snapshot):
    return {
        f"{each.subject} {each.kind}" if each.kind == "not-looked-at" else f"{each.kind} {each.group or ''}".strip()
        for each in findings(snapshot)
    }


def expect(*brokers):
    return {name for each in brokers for name in PROBLEMS[each]}


@pytest.mark.parametrize("silent", [(), (1,), (2,), (3,), (1, 2)], ids=str)
def test_the_other_brokers_are_checked(cluster, silent):
    unchecked = {f"broker {each} not-looked-at" for each in silent}
    assert name_findings(collect(cluster, silent)) == expect(*set(IDS) - set(silent)) | unchecked


@pytest.mark.extended
def test_a_broker_that_accepts_requests_and_never_responds(cluster):
    has_ended = threading.Event()

    def hang(broker, request):
        if broker == 2 and is_no_probe(request):
            has_ended.wait()

    cluster.intercept = hang
    try:
        assert name_findings(cluster.collect()) == expect(1, 3) | {"broker 2 not-looked-at"}
    finally:
        has_ended.set()


def test_a_broker_is_still_asked_for_its_other_parts(cluster):
    snapshot = collect(cluster, [1], lambda request: isinstance(request, DescribeLogDirsRequest))
    assert name_findings(snapshot) == expect(*IDS) | {"broker 1 not-looked-at"}
    assert snapshot.gaps == {"log directories of broker 1"}


def test_another_broker_describes_the_quorum(cluster):
    snapshot = collect(cluster, [1], lambda request: isinstance(request, DescribeQuorumRequest))
    assert snapshot.quorum.leader == 3 and name_findings(snapshot) == expect(*IDS)


def test_the_brokers_are_asked_at_the_same_time(cluster):
    all_asked = threading.Barrier(len(IDS), timeout=DEADLINE_S)

    def wait_for_others(broker, request):
        is_about_broker = isinstance(request, DescribeConfigsRequest) and request.resources[0].resource_name
        if is_about_broker or isinstance(request, DescribeLogDirsRequest):
            all_asked.wait()

    cluster.intercept = wait_for_others
    assert name_findings(collect(cluster)) == expect(*IDS)


def test_a_status_that_fails_hides_no_other(cluster):
    cluster.statuses[1][SCRUB.key] = ErrorCode.MESSAGE_TOO_LARGE
    snapshot = collect(cluster)
    assert name_findings(snapshot) == expect(*IDS) | {"broker 1 not-looked-at"}
    assert snapshot.gaps == {f"{SCRUB.key} of broker 1"}


def test_a_missing_permission_is_one_finding_for_all_brokers(cluster):
    for each in IDS:
        cluster.statuses[each] = dict.fromkeys((SAFEGUARDS.key, SCRUB.key), ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    assert collect(cluster).gaps == {"broker settings"}


def test_the_watcher_ends_no_problem_of_a_silent_broker(cluster):
    tracker = ProblemTracker(hold_s=0)
    tracker.update(evaluate_snapshot(collect(cluster), ()), 0)
    message = tracker.update(evaluate_snapshot(collect(cluster, [2]), ()), 30)
    assert message.ended == []
    assert sorted(each.kind for each in message.unchecked) == ["disk-failing", "group-stuck", "jobs-dropped"]


@contextmanager
def open_transactions_at_broker_1(producers, known):
    """The coordinator on broker 3 has completed the `known` ones."""

    def find_open(client, by_leader):
        return [
            OpenTransaction(topic="orders", partition=0, producer_id=each, start_offset=each, last_write_ms=0)
            for each in producers
            if 1 in by_leader
        ]

    with patch.multiple(
        open_transactions,
        find_open_transactions=find_open,
        list_transactions_at=lambda _, broker: [Listing(str(each), "", each, 3) for each in known if broker == 3],
        describe_transaction=lambda _, name: Transaction(name, "CompleteCommit", None, int(name), 0, 1, None, []),
    ):
        yield


def test_a_transaction_whose_coordinator_may_be_silent_does_not_count_as_hanging(cluster):
    with open_transactions_at_broker_1([7, 8], known=[7]):
        snapshot = collect(cluster, [2])
    [hanging] = [each for each in findings(snapshot) if each.kind == "transaction-hangs"]
    assert "producer 7" in hanging.text
    assert snapshot.unknown == {"transactions": "broker 2 may coordinate 1 of the open ones"}


def test_doctor_does_not_call_an_unchecked_broker_healthy(cluster, capsys):
    cluster.statuses = {each: {} for each in IDS}
    cluster.tags = {each: {} for each in IDS}

    def run_doctor(silent):
        with patch("commands.client.doctor.gather", return_value=SimpleNamespace(snapshot=collect(cluster, silent))):
            assert main(["doctor", "--table", "-b", f"127.0.0.1:{cluster.brokers[1].port}"]) == 0
        return capsys.readouterr().out

    assert "Nothing is wrong: 3 brokers" in run_doctor(silent=[])
    printed = run_doctor(silent=[2])
    assert "Nothing is wrong in what was checked: 3 brokers" in printed and "Broker 2 could not be checked" in printed
