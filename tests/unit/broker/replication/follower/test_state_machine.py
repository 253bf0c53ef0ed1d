"""The state machine of follower fetching: which partitions are requested, and the effect of every response."""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.replication.follower import state_machine
from broker.replication.follower.fetch_sizes import FetchSizes
from broker.replication.follower.state_machine import (
    FIRST_BACKOFF_S,
    NAMED_AT_ONCE,
    FetchAction,
    FetcherStateMachine,
    FetchKey,
    FetchPhase,
    FetchState,
    Truncation,
    backoff_s,
)
from protocol.errors import ErrorCode
from protocol.ids import OffsetAndEpoch, TopicPartition, Uuid
from protocol.messages.fetch import FetchRequest, FetchResponse
from storage.damage.unconfirmed_tail import UnconfirmedTail
from storage.leader_epochs import LeaderEpochs
from storage.log_config import LogConfig

BACKOFF_MAX_S = 1.0
MAX_BYTES = 1 << 20


@dataclass
class FakeLog:
    """A log as the epoch of the leader of each of its records, from `log_start_offset` on."""

    epochs: list[int] = field(default_factory=list)
    log_start_offset: int = 0
    high_watermark: int = 0
    config: LogConfig = field(default_factory=lambda: LogConfig(segment_bytes=1 << 30))
    leading: int | None = None
    """An epoch in which it led, or leads, and appended nothing."""
    unconfirmed_tail: UnconfirmedTail | None = None

    @property
    def log_end_offset(self) -> int:
        return self.log_start_offset + len(self.epochs)

    @property
    def leader_epochs(self) -> LeaderEpochs:
        known = LeaderEpochs()
        for number, epoch in enumerate(self.epochs):
            known.assign(epoch, self.log_start_offset + number)
        if self.leading is not None:
            known.assign(self.leading, self.log_end_offset)
        return known

    def end_offset_for_epoch(self, epoch: int) -> OffsetAndEpoch:
        return self.leader_epochs.end_offset_for(epoch, self.log_end_offset)

    def cut(self, cut: Truncation) -> None:
        if cut.is_whole:
            self.epochs, self.log_start_offset = [], cut.offset
        else:
            del self.epochs[max(0, cut.offset - self.log_start_offset) :]
            self.log_start_offset = min(self.log_start_offset, cut.offset)
        if self.leading is not None and self.log_end_offset <= cut.offset:
            self.leading = None
        self.high_watermark = min(self.high_watermark, self.log_end_offset)


class FakeReplica:
    def __init__(self, *epochs: int, partition: int = 0, topic: int = 1, high_watermark: int = 0) -> None:
        self.topic_partition = TopicPartition(f"t{topic}", partition)
        self.topic_id = Uuid(bytes(15) + bytes([topic]))
        self.log = FakeLog(list(epochs), high_watermark=high_watermark)
        self.synced: int | None = None
        self.told_start: int | None = None

    @property
    def key(self) -> FetchKey:
        return self.topic_id, self.topic_partition.partition

    @property
    def reported_log_start_offset(self) -> int:
        return self.log.log_start_offset if self.told_start is None else self.told_start

    @property
    def own_end_offset(self) -> int:
        return self.log.log_end_offset if self.synced is None else self.synced


def made(*replicas: FakeReplica, leader_epoch: int = 5) -> FetcherStateMachine:
    sizes = FetchSizes(MAX_BYTES, MAX_BYTES, lambda _: False)
    sizes.first_bytes = lambda _: MAX_BYTES  # A new size would be a change to list.
    fetcher = FetcherStateMachine(sizes, BACKOFF_MAX_S)
    for replica in replicas:
        assert fetcher.add(replica, leader_epoch)
    return fetcher


def asked(request: FetchRequest | None) -> dict[FetchKey, FetchRequest.FetchPartition]:
    assert request is not None
    return {(topic.topic_id, each.partition): each for topic in request.topics for each in topic.partitions}


def forgotten(request: FetchRequest | None) -> set[FetchKey]:
    assert request is not None
    return {(topic.topic_id, each) for topic in request.forgotten_topics_data for each in topic.partitions}


def answer(
    *replicas: FakeReplica, error: int = 0, session_id: int = 7, code: int = 0, **fields: object
) -> FetchResponse:
    response = FetchResponse(error_code=code, session_id=session_id)
    response.responses = [
        FetchResponse.FetchableTopicResponse(
            topic_id=replica.topic_id,
            partitions=[
                FetchResponse.PartitionData(
                    partition_index=replica.topic_partition.partition,
                    error_code=error,
                    high_watermark=0,
                    records=b"",
                    **fields,  # type: ignore[arg-type]
                )
            ],
        )
        for replica in replicas
    ]
    return response


def take(
    fetcher: FetcherStateMachine, response: FetchResponse, now_s: float = 0.0
) -> list[tuple[FetchState, FetchAction]]:
    code, found = fetcher.on_response(response)
    assert code == ErrorCode.NONE
    return [(state, fetcher.choose_action(state, data, now_s)) for state, data in found]


def grow(fetcher: FetcherStateMachine, replica: FakeReplica, *epochs: int, now_s: float = 0.0) -> None:
    """The answer to the next request: records of these epochs."""
    ((state, verdict),) = take(fetcher, answer(replica))
    assert verdict is FetchAction.APPEND
    replica.log.epochs += epochs
    fetcher.appended(state, replica.log.log_end_offset, now_s)


def diverging(epoch: int, end_offset: int) -> FetchResponse.EpochEndOffset:
    return FetchResponse.EpochEndOffset(epoch=epoch, end_offset=end_offset)


# Requests.


def test_very_many_partitions_are_named_in_turn(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(state_machine, "NAMED_AT_ONCE", 2)
    replicas = [FakeReplica(partition=each) for each in range(5)]
    fetcher = made(*replicas)
    named: list[list[int]] = []
    while not named or fetcher.has_news:
        named.append([partition for _, partition in asked(fetcher.next_fetch(0.0))])
        take(fetcher, answer(*(replicas[each] for each in named[-1])))
    assert named == [[0, 1], [2, 3], [4]]
    assert len(fetcher.session.asked) == 5
    fetcher.failed()
    assert len(asked(fetcher.next_fetch(0.0))) == 2
    assert fetcher.has_news


def join_session(fetcher, replicas):
    by_key = {each.key: each for each in replicas}
    while fetcher.has_news:
        take(fetcher, answer(*(by_key[key] for key in asked(fetcher.next_fetch(0.0)))))


def append_to(fetcher, replicas, *, high_watermark):
    for state, _ in take(fetcher, answer(*replicas)):
        state.replica.log.epochs.append(5)
        fetcher.appended(state, high_watermark, 0.0)


def test_hundreds_of_busy_partitions_are_confirmed_at_once_and_starve_no_new_one() -> None:
    busy = [FakeReplica(partition=each) for each in range(300)]
    fetcher = made(*busy)
    join_session(fetcher, busy)
    for each in range(10 * NAMED_AT_ONCE):
        fetcher.add(FakeReplica(partition=each, topic=2), 5)
    for _ in range(10):
        append_to(fetcher, busy, high_watermark=0)
        listed = asked(fetcher.next_fetch(0.0))
        assert listed.keys() >= {each.key for each in busy} and len(listed) == len(busy) + NAMED_AT_ONCE
    assert len(fetcher.session.asked) == len(fetcher)


def test_new_partitions_in_the_isr_come_first_but_leave_a_share_to_the_others() -> None:
    fetcher = made(*(FakeReplica(partition=each) for each in range(1000)))
    in_sync = [FakeReplica(partition=each, topic=2) for each in range(1000)]
    for replica in in_sync:
        fetcher.add(replica, 5, is_in_sync=True)
    listed = asked(fetcher.next_fetch(0.0))
    assert (len(listed), sum(each.key in listed for each in in_sync)) == (80, 60)


def test_a_fetch_waits_only_for_the_syncs_that_producers_wait_for() -> None:
    joining, behind = replicas = FakeReplica(), FakeReplica(partition=1)
    fetcher = made(*replicas)
    join_session(fetcher, replicas)
    joining.synced = behind.synced = 0
    append_to(fetcher, [behind], high_watermark=100)
    assert fetcher.awaits_sync, "nothing is more urgent"
    append_to(fetcher, [joining], high_watermark=0)
    assert fetcher.awaits_sync and fetcher.is_awaited(joining.key) and not fetcher.is_awaited(behind.key)
    joining.synced = 1
    assert fetcher.synced(joining.key) and not fetcher.awaits_sync
    request = fetcher.next_fetch(0.0)
    assert (set(asked(request)), forgotten(request)) == ({joining.key}, {behind.key})
    take(fetcher, answer())
    behind.synced = 1
    assert fetcher.synced(behind.key)
    assert asked(fetcher.next_fetch(0.0))[behind.key].fetch_offset == 1


def test_a_partition_is_on_the_second_connection_only_while_it_has_a_backlog() -> None:
    replica, sizes = FakeReplica(), FetchSizes(100_000, 800_000, lambda _: False)
    sizes.on_backlog_synced(0.0)
    first, second = (FetcherStateMachine(sizes, BACKOFF_MAX_S, is_for_backlogs=each) for each in (False, True))
    first.add(replica, 5)
    fetcher, other, rounds = first, second, []
    for _ in range(5):
        rounds.append((fetcher is second, asked(fetcher.next_fetch(0.0))[replica.key].partition_max_bytes))
        append_to(fetcher, [replica], high_watermark=3)
        for state in fetcher.misplaced():
            fetcher.remove(state.key)
            other.adopt(state)
            fetcher, other = other, fetcher
    assert rounds == [(False, 16_384), (True, 200_000), (True, 200_000), (False, 200_000), (False, 100_000)]


def test_a_partition_is_awaited_from_its_fetch_at_the_high_watermark_until_it_falls_behind() -> None:
    replica = FakeReplica()
    fetcher = made(replica)
    awaited = []
    for high_watermark in (1, 2, 100):
        fetcher.next_fetch(0.0)
        before = fetcher.is_awaited(replica.key)
        append_to(fetcher, [replica], high_watermark=high_watermark)
        awaited.append((before, fetcher.is_awaited(replica.key)))
    assert awaited == [(False, False), (True, True), (True, False)]


def test_a_compared_partition_enters_the_session_again_and_the_others_stay() -> None:
    compared, _ = replicas = FakeReplica(), FakeReplica(partition=1)
    fetcher = made(*replicas)
    join_session(fetcher, replicas)
    fetcher.compared(next(iter(fetcher)), is_damaged=False)
    request = fetcher.next_fetch(0.0)
    assert (asked(request), forgotten(request), fetcher.has_news) == ({}, {compared.key}, True)
    take(fetcher, answer())
    request = fetcher.next_fetch(0.0)
    assert set(asked(request)) == {compared.key} and request.session_epoch == 2


@pytest.mark.parametrize("epochs_later", [0, 1])
def test_a_partition_that_is_added_again_gets_its_high_watermark_again(epochs_later: int) -> None:
    """The leader may have sent it while the partition was not fetched, and an idle one gets no other."""
    returned, _ = replicas = FakeReplica(), FakeReplica(partition=1)
    fetcher = made(*replicas)
    join_session(fetcher, replicas)
    leader_epoch = next(iter(fetcher)).leader_epoch
    fetcher.remove(returned.key)
    fetcher.add(returned, leader_epoch + epochs_later, is_in_sync=True)
    request = fetcher.next_fetch(0.0)
    assert (asked(request), forgotten(request), fetcher.has_news) == ({}, {returned.key}, True)
    take(fetcher, answer())
    assert set(asked(fetcher.next_fetch(0.0))) == {returned.key}


def test_without_a_session_all_are_named_each_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(state_machine, "NAMED_AT_ONCE", 2)
    replicas = [FakeReplica(partition=each) for each in range(5)]
    fetcher = made(*replicas)
    assert len(asked(fetcher.next_fetch(0.0))) == 2
    take(fetcher, answer(*replicas[:2], session_id=0))
    assert len(asked(fetcher.next_fetch(0.0))) == 5
    assert not fetcher.has_news


def test_the_first_request_names_all_partitions_and_later_ones_only_changes() -> None:
    one, two = FakeReplica(1, 1, 3), FakeReplica(partition=1)
    fetcher = made(one, two)
    first = fetcher.next_fetch(0.0)
    assert first is not None and (first.session_id, first.session_epoch) == (0, 0)
    found = asked(first)
    assert set(found) == {one.key, two.key}
    of_one = found[one.key]
    assert (of_one.fetch_offset, of_one.last_fetched_epoch, of_one.current_leader_epoch) == (3, 3, 5)
    assert (found[two.key].fetch_offset, found[two.key].last_fetched_epoch) == (0, -1)
    for state, verdict in take(fetcher, answer(one, two)):
        assert verdict is FetchAction.APPEND
        if state.replica is two:
            two.log.epochs.append(4)
        fetcher.appended(state, 1, 0.0)
    second = fetcher.next_fetch(0.0)
    assert second is not None and (second.session_id, second.session_epoch) == (7, 1)
    assert {key: (each.fetch_offset, each.last_fetched_epoch) for key, each in asked(second).items()} == {
        two.key: (1, 4)
    }
    take(fetcher, answer())
    third = fetcher.next_fetch(0.0)
    assert third is not None and not third.topics and third.session_epoch == 2


def test_a_changed_log_start_is_sent() -> None:
    replica = FakeReplica(1, 1, 1)
    fetcher = made(replica)
    fetcher.next_fetch(0.0)
    ((state, _),) = take(fetcher, answer(replica))
    replica.log.log_start_offset, replica.log.epochs = 2, [1]
    fetcher.appended(state, 3, 0.0)
    assert asked(fetcher.next_fetch(0.0))[replica.key].log_start_offset == 2


def test_a_log_start_is_sent_once_it_is_on_disk() -> None:
    replica = FakeReplica(1, 1, 1)
    fetcher = made(replica)
    fetcher.next_fetch(0.0)
    ((state, _),) = take(fetcher, answer(replica))
    replica.log.log_start_offset, replica.log.epochs, replica.told_start = 2, [1], 0
    fetcher.appended(state, 3, 0.0)
    assert asked(fetcher.next_fetch(0.0)) == {}
    take(fetcher, answer())
    replica.told_start = None
    assert fetcher.start_moved(replica.key)
    assert asked(fetcher.next_fetch(0.0))[replica.key].log_start_offset == 2
    fetcher.remove(replica.key)
    assert not fetcher.start_moved(replica.key)


def test_no_more_is_asked_for_than_a_segment_holds() -> None:
    replica = FakeReplica()
    replica.log.config = LogConfig(segment_bytes=1000)
    assert asked(made(replica).next_fetch(0.0))[replica.key].partition_max_bytes == 1000


def test_a_removed_partition_is_forgotten_and_its_response_ignored() -> None:
    one, two = FakeReplica(1), FakeReplica(1, partition=1)
    fetcher = made(one, two)
    fetcher.next_fetch(0.0)
    fetcher.remove(one.key)
    assert [state.replica for state, _ in take(fetcher, answer(one, two))] == [two]
    assert forgotten(fetcher.next_fetch(0.0)) == {one.key}
    fetcher.remove(two.key)
    take(fetcher, answer())
    assert fetcher.next_fetch(0.0) is None, "an empty session is no use"
    assert not len(fetcher)


def test_a_response_to_a_stale_request_is_ignored() -> None:
    replica = FakeReplica(1)
    fetcher = made(replica)
    fetcher.next_fetch(0.0)
    assert not fetcher.add(replica, 5), "nothing new"
    assert fetcher.add(replica, 6)
    assert fetcher.has_news
    assert [verdict for _, verdict in take(fetcher, answer(replica))] == [FetchAction.NOTHING]
    assert asked(fetcher.next_fetch(0.0))[replica.key].current_leader_epoch == 6


def test_fetching_does_not_pass_unsynced_records() -> None:
    one, two = FakeReplica(1), FakeReplica(1, partition=1)
    fetcher = made(one, two)
    one.synced = 0
    assert set(asked(fetcher.next_fetch(0.0))) == {two.key}
    assert [state.replica for state in fetcher.unsynced] == [one]
    assert not fetcher.synced(one.key)
    one.synced = 1
    assert fetcher.synced(one.key)
    take(fetcher, answer(two))
    assert set(asked(fetcher.next_fetch(0.0))) == {one.key}
    grow(fetcher, one, 1)
    assert [state.replica for state in fetcher.unsynced] == [one]
    assert forgotten(fetcher.next_fetch(0.0)) == {one.key}


# Sessions.


@pytest.mark.parametrize(
    ("code", "session_id"),
    [
        (ErrorCode.FETCH_SESSION_ID_NOT_FOUND, 0),
        (ErrorCode.INVALID_FETCH_SESSION_EPOCH, 7),
        (ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR, 7),
        (ErrorCode.UNKNOWN_SERVER_ERROR, 7),
    ],
)
def test_a_session_error_leads_to_a_full_fetch(code: ErrorCode, session_id: int) -> None:
    replica = FakeReplica(1)
    fetcher = made(replica)
    fetcher.next_fetch(0.0)
    take(fetcher, answer(replica))
    fetcher.next_fetch(0.0)
    assert fetcher.on_response(answer(code=code)) == (code, [])
    request = fetcher.next_fetch(0.0)
    assert request is not None and (request.session_id, request.session_epoch) == (session_id, 0)
    assert set(asked(request)) == {replica.key}


def test_a_lost_response_leads_to_a_full_fetch_and_a_new_session() -> None:
    replica = FakeReplica(1)
    fetcher = made(replica)
    fetcher.next_fetch(0.0)
    take(fetcher, answer(replica))
    fetcher.next_fetch(0.0)
    fetcher.failed()
    request = fetcher.next_fetch(0.0)
    assert request is not None and (request.session_id, request.session_epoch) == (7, 0)
    assert set(asked(request)) == {replica.key}


def test_a_leader_without_room_for_sessions() -> None:
    replica = FakeReplica(1)
    fetcher = made(replica)
    for _ in range(3):
        request = fetcher.next_fetch(0.0)
        assert request is not None and request.session_epoch == 0
        assert set(asked(request)) == {replica.key}
        take(fetcher, answer(replica, session_id=0))


def test_an_answer_that_does_not_fit_ends_the_session() -> None:
    one, two = FakeReplica(1), FakeReplica(1, partition=1)
    fetcher = made(one)
    fetcher.next_fetch(0.0)
    assert fetcher.on_response(answer(one, two)) == (ErrorCode.INVALID_FETCH_SESSION_EPOCH, [])
    fetcher.next_fetch(0.0)
    assert fetcher.on_response(answer())[0] == ErrorCode.INVALID_FETCH_SESSION_EPOCH, "a full answer names all"
    fetcher.next_fetch(0.0)
    take(fetcher, answer(one))
    fetcher.next_fetch(0.0)
    assert fetcher.on_response(answer(session_id=8))[0] == ErrorCode.INVALID_FETCH_SESSION_EPOCH


# Errors.


@pytest.mark.parametrize(
    "code",
    [
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.UNKNOWN_LEADER_EPOCH,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.INCONSISTENT_TOPIC_ID,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.CORRUPT_MESSAGE,
        ErrorCode.UNKNOWN_SERVER_ERROR,
    ],
)
def test_after_most_errors_a_partition_pauses_for_longer_each_time(code: ErrorCode) -> None:
    troubled, other = FakeReplica(1), FakeReplica(1, partition=1)
    fetcher = made(troubled, other)
    now_s = 100.0
    pauses: list[float] = []
    for _ in range(10):
        assert troubled.key in asked(fetcher.next_fetch(now_s))
        response = answer(troubled, error=code)
        if not pauses:
            response.responses += answer(other).responses
        take(fetcher, response, now_s)
        due_s = fetcher.next_due_s()
        assert due_s is not None
        pauses.append(due_s - now_s)
        meanwhile = fetcher.next_fetch(now_s + pauses[-1] / 2)
        assert forgotten(meanwhile) == {troubled.key}
        take(fetcher, answer())
        now_s = due_s
    assert pauses[0] == pytest.approx(FIRST_BACKOFF_S)
    assert pauses == pytest.approx([backoff_s(number, BACKOFF_MAX_S) for number in range(10)])
    assert pauses[-1] == pytest.approx(BACKOFF_MAX_S)
    fetcher.next_fetch(now_s)
    grow(fetcher, troubled, 1)
    assert fetcher._states[troubled.key].failures == 0


def test_a_fenced_partition_waits_for_the_metadata() -> None:
    replica, other = FakeReplica(1), FakeReplica(1, partition=1)
    fetcher = made(replica, other)
    fetcher.next_fetch(0.0)
    take(fetcher, answer(replica, other, error=ErrorCode.FENCED_LEADER_EPOCH))
    assert fetcher.next_fetch(1e9) is None
    assert fetcher.add(replica, 6)
    assert set(asked(fetcher.next_fetch(1e9))) == {replica.key}


def test_records_of_a_later_epoch_are_left_until_the_metadata_knows_it() -> None:
    replica = FakeReplica(1)
    fetcher = made(replica)
    fetcher.next_fetch(0.0)
    ((state, _),) = take(fetcher, answer(replica))
    fetcher.appended(state, 5, 0.0, is_cut_short=True)
    assert fetcher.next_due_s() == pytest.approx(FIRST_BACKOFF_S)


# Out of range.


def out_of_range(replica: FakeReplica) -> tuple[FetcherStateMachine, FetchState]:
    fetcher = made(replica)
    fetcher.next_fetch(0.0)
    ((state, verdict),) = take(fetcher, answer(replica, error=ErrorCode.OFFSET_OUT_OF_RANGE))
    assert verdict is FetchAction.NOTHING
    assert fetcher.look_ups(0.0) == [state]
    assert fetcher.next_fetch(0.0) is None
    return fetcher, state


def cut_and_go_on(fetcher: FetcherStateMachine, state: FetchState, replica: FakeReplica) -> Truncation:
    assert fetcher.cuts(0.0) == [state]
    assert state.cut is not None
    cut = state.cut
    replica.log.cut(cut)
    fetcher.truncated(state)
    assert not fetcher.cuts(0.0)
    return cut


def test_behind_the_leaders_start_all_is_dropped() -> None:
    replica = FakeReplica(1, 1)
    fetcher, state = out_of_range(replica)
    fetcher.looked_up(state, 50, 80, 0.0)
    assert cut_and_go_on(fetcher, state, replica) == Truncation(50, is_whole=True)
    found = asked(fetcher.next_fetch(0.0))[replica.key]
    assert (found.fetch_offset, found.last_fetched_epoch, found.log_start_offset) == (50, -1, 50)


def test_beyond_the_leaders_end_the_rest_is_dropped() -> None:
    replica = FakeReplica(1, 1, 1, 2)
    fetcher, state = out_of_range(replica)
    fetcher.looked_up(state, 0, 2, 0.0)
    assert cut_and_go_on(fetcher, state, replica) == Truncation(2)
    assert asked(fetcher.next_fetch(0.0))[replica.key].fetch_offset == 2


def test_an_offset_that_is_back_in_range() -> None:
    replica = FakeReplica(1, 1)
    fetcher, state = out_of_range(replica)
    fetcher.looked_up(state, 0, 9, 0.0)
    assert not fetcher.cuts(1.0) and not fetcher.look_ups(1.0)
    assert fetcher.next_fetch(0.0) is None, "not in a circle"
    assert asked(fetcher.next_fetch(FIRST_BACKOFF_S))[replica.key].fetch_offset == 2
    assert state.lag == 7


def test_look_ups_that_fail() -> None:
    replica = FakeReplica(1, 1)
    fetcher, state = out_of_range(replica)
    fetcher.look_up_failed(state, ErrorCode.NOT_LEADER_OR_FOLLOWER, 0.0)
    assert not fetcher.look_ups(0.0)
    assert fetcher.look_ups(FIRST_BACKOFF_S) == [state]
    fetcher.look_up_failed(state, ErrorCode.FENCED_LEADER_EPOCH, 1.0)
    assert not fetcher.look_ups(1e9)
    assert state.phase is FetchPhase.FENCED
    fetcher.looked_up(state, 50, 80, 2.0)
    assert state.phase is FetchPhase.FENCED, "too late"


# Truncation.


@pytest.mark.parametrize(
    ("epochs", "told", "cut"),
    [
        ((1, 1, 2, 2), (1, 2), Truncation(2)),  # the leader knows no epoch 2
        ((1, 1, 2, 2), (1, 1), Truncation(1)),  # and has less of epoch 1
        ((1, 1, 2, 2), (1, 9), Truncation(2)),  # and has more of epoch 1
        ((2, 2, 2, 2), (2, 3), Truncation(3)),  # less of the same epoch
        ((1, 1, 4, 4), (3, 7), Truncation(2)),  # epoch 3 is not known here: to the end of 1, and then ask with 1
        ((3, 3), (2, 1), Truncation(0)),  # before all that is known here
        ((3, 3), (-1, -1), None),
    ],
)
def test_truncation_of_diverging_logs(epochs: tuple[int, ...], told: tuple[int, int], cut: Truncation | None) -> None:
    replica = FakeReplica(*epochs)
    fetcher = made(replica)
    fetcher.next_fetch(0.0)
    ((state, verdict),) = take(fetcher, answer(replica, diverging_epoch=diverging(*told)))
    if cut is None:
        assert verdict is FetchAction.APPEND
        return
    assert verdict is FetchAction.NOTHING
    assert cut_and_go_on(fetcher, state, replica) == cut
    assert asked(fetcher.next_fetch(0.0))[replica.key].fetch_offset == cut.offset


def test_records_without_epochs_are_kept_up_to_the_high_watermark() -> None:
    replica = FakeReplica(-1, -1, -1, high_watermark=2)
    replica.log.epochs = [-1, -1, -1]
    replica.log = _WithoutEpochs(replica.log.epochs, high_watermark=2)
    fetcher = made(replica)
    (state,) = fetcher.cuts(0.0)
    assert state.cut == Truncation(2)
    assert fetcher.next_fetch(0.0) is None


class _WithoutEpochs(FakeLog):
    @property
    def leader_epochs(self) -> LeaderEpochs:
        return LeaderEpochs()


def test_a_batch_that_begins_before_the_end() -> None:
    replica = FakeReplica()
    replica.log.log_start_offset = 7
    fetcher = made(replica)
    (state,) = fetcher
    fetcher.overlapped(state, 4)
    assert state.cut == Truncation(4, is_whole=True)
    full = FakeReplica(1, 1, 1)
    fetcher = made(full)
    (state,) = fetcher
    fetcher.overlapped(state, 2)
    assert state.cut == Truncation(2)


EPOCH_RUNS = st.lists(st.tuples(st.integers(0, 12), st.integers(1, 4)), max_size=6)


def _log(runs: list[tuple[int, int]]) -> list[int]:
    return [epoch for epoch, count in sorted(dict(runs).items()) for _ in range(count)]


@given(EPOCH_RUNS, EPOCH_RUNS, EPOCH_RUNS, st.booleans())
def test_follower_and_leader_always_agree_in_the_end(
    common: list[tuple[int, int]], of_leader: list[tuple[int, int]], of_follower: list[tuple[int, int]], led: bool
) -> None:
    """Logs with a common prefix, each followed by its own records. An epoch has one leader, so records that both logs
    have from the same leader's epoch are equal."""
    shared = _log(common)
    base = max(shared, default=0) + 1
    # Odd epochs were led by one, even ones by the other: no record of the same offset and epoch differs.
    leader = FakeLog(shared + [base + 2 * epoch for epoch in _log(of_leader)])
    replica = FakeReplica(*shared, *(base + 2 * epoch + 1 for epoch in _log(of_follower)))
    leader_epoch = max([0, *leader.epochs, *replica.log.epochs]) + 2
    leader.leading = leader_epoch
    if led:
        replica.log.leading = leader_epoch - 1
    fetcher = made(replica, leader_epoch=leader_epoch)
    for _ in range(60):
        request = fetcher.next_fetch(0.0)
        of_replica = asked(request).get(replica.key) if request is not None and request.topics else None
        if of_replica is None:
            break
        _serve(fetcher, replica, leader, of_replica)
    assert replica.log.epochs == leader.epochs


def _serve(
    fetcher: FetcherStateMachine, replica: FakeReplica, leader: FakeLog, wanted: FetchRequest.FetchPartition
) -> None:
    """Responds as a leader does (`leader/reading.py`)."""
    if wanted.last_fetched_epoch >= 0:
        end = leader.end_offset_for_epoch(wanted.last_fetched_epoch)
        assert end.offset >= 0 and end.epoch >= 0
        if end.epoch < wanted.last_fetched_epoch or end.offset < wanted.fetch_offset:
            ((state, _),) = take(fetcher, answer(replica, diverging_epoch=diverging(end.epoch, end.offset)))
            before = (replica.log.log_end_offset, replica.log.leader_epochs.latest)
            cut_and_go_on(fetcher, state, replica)
            assert (replica.log.log_end_offset, replica.log.leader_epochs.latest) < before, "every cut is a step"
            return
    if wanted.fetch_offset > leader.log_end_offset:
        ((state, _),) = take(fetcher, answer(replica, error=ErrorCode.OFFSET_OUT_OF_RANGE))
        fetcher.looked_up(state, leader.log_start_offset, leader.log_end_offset, 0.0)
        cut_and_go_on(fetcher, state, replica)
        return
    grow(fetcher, replica, *leader.epochs[wanted.fetch_offset :][:3])


# Throttles.


class FakeThrottle:
    def __init__(self, *throttled: FakeReplica) -> None:
        self.throttled = {replica.topic_partition for replica in throttled}
        self.wait_s = 0.0

    def is_throttled(self, topic_partition: TopicPartition) -> bool:
        return topic_partition in self.throttled


def test_a_lagging_throttled_partition_is_skipped_until_the_quota_allows_it() -> None:
    lagging, in_sync, free = FakeReplica(1), FakeReplica(1, partition=1), FakeReplica(1, partition=2)
    throttle = FakeThrottle(lagging, in_sync)
    fetcher = FetcherStateMachine(FetchSizes(MAX_BYTES, MAX_BYTES, lambda _: False), BACKOFF_MAX_S, throttle)
    for replica in (lagging, in_sync, free):
        fetcher.add(replica, 5)
    assert set(asked(fetcher.next_fetch(0.0))) == {lagging.key, in_sync.key, free.key}
    high_watermarks = {lagging.key: 9, in_sync.key: 1, free.key: 9}
    for state, _ in take(fetcher, answer(lagging, in_sync, free)):
        fetcher.appended(state, high_watermarks[state.key], 0.0)
    throttle.wait_s = 0.4
    assert forgotten(fetcher.next_fetch(0.0)) == {lagging.key}
    assert fetcher.next_due_s() == 0.4
    assert not any(state.needs_recovery for state in fetcher), "nothing is wrong with it"
    take(fetcher, answer())
    throttle.wait_s = 5.0
    request = fetcher.next_fetch(0.4)
    assert not asked(request) and not forgotten(request)
    assert fetcher.next_due_s() == 0.4 + BACKOFF_MAX_S, "the quota may change meanwhile"
    take(fetcher, answer())
    throttle.wait_s = 0.0
    assert set(asked(fetcher.next_fetch(0.4 + BACKOFF_MAX_S))) == {lagging.key}


def test_a_partition_of_which_nothing_is_known_yet_is_held_back_too() -> None:
    replica = FakeReplica(1)
    throttle = FakeThrottle(replica)
    throttle.wait_s = 0.5
    fetcher = FetcherStateMachine(FetchSizes(MAX_BYTES, MAX_BYTES, lambda _: False), BACKOFF_MAX_S, throttle)
    fetcher.add(replica, 5)
    assert fetcher.next_fetch(0.0) is None
    throttle.wait_s = 0.0
    assert set(asked(fetcher.next_fetch(0.5))) == {replica.key}


def with_unconfirmed_tail():
    replica = FakeReplica(*[1] * 9)
    replica.log.unconfirmed_tail = UnconfirmedTail(5, 8, 9, 1, 0)
    fetcher = made(replica)
    assert asked(fetcher.next_fetch(0.0))[replica.key].fetch_offset == 5
    return fetcher, replica


@pytest.mark.parametrize(
    ("start", "end", "expected"),
    [(0, 5, Truncation(5)), (0, 9, 9), (0, 20, 5), (7, 20, Truncation(7, is_whole=True))],
    ids=["it ends there", "it has no batch", "its response was full", "it starts later"],
)
def test_a_leader_sends_nothing_to_compare_the_unconfirmed_tail_with(start, end, expected):
    fetcher, replica = with_unconfirmed_tail()
    take(fetcher, answer(replica))
    (state,) = fetcher.look_ups(0.0)
    fetcher.looked_up(state, start, end, 0.0)
    assert (state.cut or asked(fetcher.next_fetch(BACKOFF_MAX_S))[replica.key].fetch_offset) == expected


def test_the_unconfirmed_tail_stays_if_the_leader_has_a_hole_there():
    fetcher, replica = with_unconfirmed_tail()
    take(fetcher, answer(replica, error=ErrorCode.KAFKA_STORAGE_ERROR))
    assert asked(fetcher.next_fetch(0.0))[replica.key].fetch_offset == 9


def test_a_trim_into_an_unconfirmed_batch_without_a_gap_truncates_nothing():
    replica = FakeReplica(*[1] * 9)
    replica.log.unconfirmed_tail = UnconfirmedTail(5, 5, 9, 1, 0)
    fetcher = made(replica)
    fetcher.next_fetch(0.0)
    take(fetcher, answer(replica, error=ErrorCode.OFFSET_OUT_OF_RANGE))
    fetcher.looked_up(*fetcher.look_ups(0.0), 7, 20, 0.0)
    assert asked(fetcher.next_fetch(0.0))[replica.key].fetch_offset == 9
