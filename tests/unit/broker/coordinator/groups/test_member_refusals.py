"""A member that is rejected because of a setting is recorded with what to change, and a restart causes no alarm."""

from __future__ import annotations

import logging

import pytest

from admin.diagnosis.findings.refusals import describe_refusals, find
from admin.diagnosis.snapshot import Broker, Snapshot
from broker.coordinator.groups.group import ClientInfo
from client.advice import command
from protocol.errors import ErrorCode
from protocol.extensions.member_refusals import MemberCause, explain_member_refusal, find_member_cause
from protocol.extensions.refusals import Refusal, RefusalKey, RefusalKind
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tests.unit.broker.coordinator.groups.bench import GROUP, HOST, T0, Bench, consumer, now, started, subscription
from tests.unit.broker.coordinator.groups.consumer.member import Member
from tests.unit.broker.coordinator.groups.streams import member as streams

STICKY = (("cooperative-sticky", subscription("t")),)
BOTH = (*STICKY, *consumer("t"))
HOUR_MS = 3_600_000


def rows(bench: Bench) -> list[Refusal]:
    return list(bench.refusals)


def findings(bench: Bench) -> list[str]:
    return [
        each.kind for each in find(Snapshot(taken_ms=0, brokers=[Broker(id=1, host="h", port=1, refusals=rows(bench))]))
    ]


def other_assignor(bench):
    bench.stable(protocols=consumer("t"))
    bench.join(protocols=STICKY)


def other_assignor_in_a_mixed_group(bench):
    Member(bench, "a", "t").heartbeat()
    bench.join_known(protocols=consumer("t"))
    bench.join(protocols=STICKY)


def connect_worker(bench):
    bench.stable(protocols=consumer("t"))
    bench.join(protocol_type="connect")


def consumer_in_a_streams_group(bench):
    streams.Member(bench, "a").heartbeat()
    Member(bench, "b", "t").heartbeat()


def classic_in_a_streams_group(bench):
    streams.Member(bench, "a").heartbeat()
    bench.join(protocols=consumer("t"))


def worker_in_a_consumer_group(bench):
    Member(bench, "a", "t").heartbeat()
    request = ShareGroupHeartbeatRequest(group_id=GROUP, member_id="b", member_epoch=0, subscribed_topic_names=["t"])
    bench.coordinator.share.heartbeat(ClientInfo("client", HOST, 1), request)


def upgrade(bench):
    bench.stable(protocols=consumer("t"))
    Member(bench, "a", "t").heartbeat()


def same_instance_id(bench):
    for name in "ab":
        Member(bench, name, "t", instance_id="web-1").heartbeat()


def replaced_instance(bench, send=lambda bench, *old: bench.heartbeat(*old, instance_id="i0")):
    (old,), generation = bench.stable(static=True)
    bench.join(instance_id="i0")
    send(bench, old, generation)


def replaced_instance_commits(bench):
    replaced_instance(bench, lambda bench, *old: bench.commit({T0: 1}, *old, instance_id="i0"))


def third_member(bench):
    for name in "abc":
        Member(bench, name, "t").heartbeat()


def other_topology(bench):
    streams.Member(bench, "a").heartbeat()
    streams.Member(bench, "b", streams.topology(streams.subtopology("0", "u"))).heartbeat()


@pytest.mark.parametrize(
    ("reject", "cause", "words"),
    [
        (other_assignor, "no-common-assignor", "(cooperative-sticky) include none that all other members have (range)"),
        (other_assignor_in_a_mixed_group, "no-common-assignor", "have (range)"),
        (connect_worker, "other-group-type", "a connect client, and the group is a consumer group"),
        (consumer_in_a_streams_group, "other-group-type", "a consumer client, and the group is a streams group"),
        (classic_in_a_streams_group, "other-group-type", "is a streams group"),
        (worker_in_a_consumer_group, "other-group-type", "a share client"),
        (upgrade, "upgrade-refused", "keep group.protocol=classic"),
        (same_instance_id, "instance-id-in-use", "group.instance.id web-1"),
        (replaced_instance, "instance-id-fenced", "group.instance.id i0"),
        (replaced_instance_commits, "instance-id-fenced", "group.instance.id i0"),
        (third_member, "group-full", "group.consumer.max.size"),
        (lambda bench: Member(bench, "a", "t", assignor="sticky").heartbeat(), "unknown-assignor", "uniform, range"),
        (lambda bench: Member(bench, "a", pattern="(").heartbeat(), "invalid-pattern", "`(`"),
        (lambda bench: Member(bench, "a", "t", rack_id=" ").heartbeat(), "invalid-request", "RackId"),
        (lambda bench: bench.join(session_ms=1), "session-timeout", "group.min.session.timeout.ms"),
        (other_topology, "topology-changed", "application.id"),
        (
            lambda bench: streams.Member(bench, "a", streams.topology(streams.subtopology("0"))).heartbeat(),
            "invalid-topology",
            "No source topics",
        ),
    ],
)
async def test_a_rejected_member_is_recorded_and_logged(reject, cause, words, caplog) -> None:
    bench = await started(consumer_group_size_max=2 if reject is third_member else 9, may_upgrade=reject is not upgrade)
    with caplog.at_level(logging.INFO):
        reject(bench)
    (row,) = rows(bench)
    assert (find_member_cause(row.key), row.key.group, row.is_problem) == (cause, GROUP, False)
    assert words in " ".join(explain_member_refusal(row.key, row.detail))
    (line,) = (each for each in caplog.records if " rejected " in each.message)
    assert words in line.message and line.levelno == logging.INFO
    assert findings(bench) == ([] if cause == MemberCause.INSTANCE_ID_FENCED else ["member-rejected-recently"])


async def test_errors_that_clients_handle_are_not_recorded() -> None:
    bench = await started()
    (member,), generation = bench.stable()
    errors = [
        now(bench.join()).error_code,
        now(bench.join("unknown")).error_code,
        bench.heartbeat(member, generation + 1),
        Member(bench, "a", "t", group_id="new").ask(epoch=5).error_code,
    ]
    bench.coordinator.on_resignation(0, None)
    errors += [now(bench.join()).error_code, Member(bench, "a", "t").heartbeat()]
    assert {ErrorCode(each).name for each in errors} == {
        "MEMBER_ID_REQUIRED",
        "UNKNOWN_MEMBER_ID",
        "ILLEGAL_GENERATION",
        "NOT_COORDINATOR",
    }
    assert rows(bench) == []


async def test_a_conflict_with_a_running_member_is_a_problem_once_it_outlasts_the_session(caplog) -> None:
    bench = await started()
    running, problems = Member(bench, "a", "t", instance_id="web"), []
    for _ in range(12):
        assert not running.heartbeat()
        assert Member(bench, "b", "t", instance_id="web").heartbeat() == ErrorCode.UNRELEASED_INSTANCE_ID
        problems.append(findings(bench) == ["member-rejected"])
        bench.time.pass_ms(5000)
    assert problems == [False] * 9 + [True] * 3
    assert [each.levelno for each in caplog.records if each.levelno > logging.INFO] == [logging.WARNING]


async def test_a_restart_after_a_crash_is_no_problem_and_is_forgotten() -> None:
    bench = await started()
    Member(bench, "a", "t", instance_id="web").heartbeat()
    attempts = 0
    while Member(bench, "b", "t", instance_id="web").heartbeat():
        assert findings(bench) == ["member-rejected-recently"]
        attempts += 1
        bench.time.pass_ms(3000)
    assert attempts == 15 and rows(bench) == []


async def test_a_release_with_another_assignor_may_wait_for_its_killed_predecessor() -> None:
    bench = await started()
    bench.stable(protocols=consumer("t"), session_ms=300_000)
    while now(bench.join(protocols=STICKY)).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL:
        assert findings(bench) == ["member-rejected-recently"]
        bench.time.pass_ms(3000)
    assert rows(bench) == []


async def test_a_rejection_is_forgotten_once_the_member_has_added_an_assignor_of_the_group() -> None:
    bench = await started()
    other_assignor(bench)
    bench.join(protocols=consumer("t"))  # This may be any other instance.
    assert findings(bench) == ["member-rejected-recently"]
    bench.join(protocols=BOTH)
    assert rows(bench) == []


@pytest.mark.parametrize("is_mixed", [False, True])
async def test_a_member_that_rejoins_with_its_first_assignor_alone_is_not_reported(is_mixed, caplog) -> None:
    bench = await started()
    if is_mixed:
        Member(bench, "a", "t").heartbeat()
    bench.join_known(protocols=consumer("t"))
    member = now(bench.join(protocols=BOTH)).member_id
    bench.join(member, protocols=BOTH)
    with caplog.at_level(logging.INFO):
        assert now(bench.join(member, protocols=STICKY)).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert rows(bench) == [] and " rejected " not in caplog.text


async def test_a_client_that_is_rejected_after_it_got_its_id_is_reported_until_it_has_joined() -> None:
    bench = await started()
    late = now(bench.join(protocols=STICKY)).member_id
    (first,), _ = bench.stable(protocols=consumer("t"))
    bench.join(late, protocols=STICKY)
    assert findings(bench) == ["member-rejected-recently"]
    joined = bench.join(late, protocols=BOTH)
    bench.join(first, protocols=consumer("t"))
    assert not now(joined).error_code and rows(bench) == []


async def test_a_rebalance_does_not_hide_the_rejection_of_another_client() -> None:
    bench = await started()
    (first,), _ = bench.stable(protocols=consumer("t"))
    second = now(bench.join(protocols=BOTH)).member_id
    joined = bench.join(second, protocols=BOTH)
    bench.join(protocols=STICKY)
    bench.join(first, protocols=consumer("t"))
    assert not now(joined).error_code and findings(bench) == ["member-rejected-recently"]


async def test_only_a_rejection_that_keeps_recurring_is_described_in_the_present_tense() -> None:
    bench = await started()
    for attempts, verb in ((1, "rejected"), (6, "rejects")):
        for _ in range(attempts):
            Member(bench, "a", "t", assignor="sticky").heartbeat()
            bench.time.pass_ms(5000)
        (finding,) = describe_refusals(rows(bench), command)
        assert f"group {GROUP} {verb} a member" in finding.text


async def test_an_hourly_job_is_no_problem() -> None:
    bench = await started()
    for _ in range(8):
        assert Member(bench, "a", "t", assignor="sticky").heartbeat() == ErrorCode.UNSUPPORTED_ASSIGNOR
        assert findings(bench) == ["member-rejected-recently"]
        bench.time.pass_ms(HOUR_MS)


async def test_two_instances_that_keep_replacing_each_other_are_a_problem() -> None:
    bench = await started()
    (member,), generation = bench.stable(static=True)
    for _ in range(6):
        old, member = member, now(bench.join(instance_id="i0")).member_id
        bench.time.pass_ms(5000)
        assert bench.heartbeat(old, generation, instance_id="i0") == ErrorCode.FENCED_INSTANCE_ID
    assert findings(bench) == ["member-rejected"]


def test_a_cause_of_a_later_release_is_shown_as_it_is() -> None:
    key = RefusalKey(RefusalKind.MEMBER, name="{x}", group=GROUP, cause="later")
    assert explain_member_refusal(key, "why")[0] == "later {x} why"
