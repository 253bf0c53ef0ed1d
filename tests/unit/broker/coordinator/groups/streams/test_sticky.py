"""The sticky assignor, on random groups."""

from __future__ import annotations

from collections import Counter

from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from broker.coordinator.groups.streams.members import StreamsMember
from broker.coordinator.groups.streams.sticky import assign
from broker.coordinator.groups.streams.tasks import Tasks

COUNTS = st.dictionaries(st.sampled_from("012"), st.integers(1, 9), min_size=1)
PROCESSES = st.lists(st.sampled_from("pqrs"), min_size=1, max_size=7)


def members_of(processes: list[str], before: dict[str, Tasks]) -> list[StreamsMember]:
    new = [StreamsMember(member_id=f"m{number}", process_id=each) for number, each in enumerate(processes)]
    return [replace(each, assigned=before.get(each.member_id, Tasks())) for each in new]


@settings(max_examples=150, deadline=None)
@given(COUNTS, PROCESSES, PROCESSES, st.integers(0, 2))
def test_each_task_runs_once_and_has_its_copies_in_other_processes(
    counts: dict[str, int], earlier: list[str], processes: list[str], replicas: int
) -> None:
    members = members_of(processes, assign(members_of(earlier, {}), {}, counts, "01", replicas))
    target = assign(members, {}, counts, "01", replicas)
    tasks = [(name, partition) for name, count in counts.items() for partition in range(count)]
    copies = min(replicas, len(set(processes)) - 1)
    assert Counter(task for each in target.values() for task in each.active) == Counter(tasks)
    standby = Counter(task for each in target.values() for task in each.standby)
    assert standby == Counter([task for task in tasks if task[0] != "2"] * copies)
    held = Counter((each.process_id, task) for each in members for role in target[each.member_id] for task in role)
    assert set(held.values()) == {1}
    assert max(len(each.active) for each in target.values()) <= -(-len(tasks) // len(members))


@settings(max_examples=60, deadline=None)
@given(COUNTS, st.integers(1, 6))
def test_a_new_process_takes_its_share_and_nothing_else_moves(counts: dict[str, int], size: int) -> None:
    processes = [str(number) for number in range(size + 1)]
    before = assign(members_of(processes[:-1], {}), {}, counts, (), 0)
    after = assign(members_of(processes, before), {}, counts, (), 0)
    assert all(after[member_id].active <= tasks.active for member_id, tasks in before.items())
    sizes = [len(each.active) for each in after.values()]
    assert max(sizes) - min(sizes) <= 1
    assert assign(members_of(processes, after), {}, counts, (), 0) == after


def test_the_tasks_of_a_lost_process_go_to_their_standby_copies() -> None:
    before = assign(members_of(list("pqr"), {}), {}, {"0": 3}, "0", 1)
    after = assign(members_of(list("pq"), before), {}, {"0": 3}, "0", 1)
    assert sum(len(tasks.active) for tasks in after.values()) == 3
    assert all(tasks.active <= before[member_id].in_any_role for member_id, tasks in after.items())


def test_a_task_goes_to_a_member_with_its_state_although_another_such_member_is_full() -> None:
    first, orphan, spare, last = (("0", number) for number in range(4))
    before = {
        "m0": Tasks(active=frozenset({first}), standby=frozenset({orphan})),
        "m2": Tasks(standby=frozenset({orphan})),
        "m3": Tasks(active=frozenset({last})),
    }
    members = members_of(["p", "p", "q", "q"], before)
    target = assign(members, {}, {"0": 4}, "0", 0)
    assert [target[each.member_id].active for each in members] == [{first}, {spare}, {orphan}, {last}]
