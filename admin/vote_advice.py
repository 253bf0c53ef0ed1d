"""Says whether a quorum needs another voter, and how it gets one. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from client.availability.rules import Allowances, Liveness, find_obstacles
from common.machines import Machine, group_by_machine

VOTERS_FOR_ONE_FAILURE: Final = 3


def find_critical_machines(machines: Mapping[int, Machine], voters: Collection[int]) -> dict[Machine, list[int]]:
    """Returns the machines without which the quorum has no majority, each with its voters."""
    everyone = frozenset(voters)
    healthy = Liveness(everyone, everyone, frozenset(), everyone)
    groups = group_by_machine({each: machines.get(each, each) for each in voters})
    return {name: own for name, own in groups.items() if find_obstacles(set(own), (), {}, healthy, Allowances())}


def choose_new_voter(machines: Mapping[int, Machine], voters: Collection[int], candidates: Iterable[int]) -> int | None:
    """Returns the first candidate on a machine without a voter."""
    taken = {machines.get(each, each) for each in voters}
    return min((each for each in candidates if machines.get(each, each) not in taken), default=None)


def describe_new_vote(node: int | None, hosts: Mapping[int, str | None], *, is_generated: bool) -> str:
    """Returns the instruction that makes the node a voter; for None, a new machine."""
    if not is_generated:
        return (
            f"start a controller on {'another machine' if node is None else f'the machine of node {node}'}, and run "
            "`barnabas cluster add-controller --command-config FILE` there, with its own file"
        )
    if node is None:
        return "run `sudo barnabas join ID HOST --key cluster.key --vote` on a new machine"
    return f"run `sudo barnabas join {node} {hosts.get(node) or 'HOST'} --vote` on the machine of node {node}"
