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


def suggest_new_vote(node: int | None, hosts: Mapping[int, str | None], *, is_generated: bool) -> tuple[str, str]:
    """Returns where to run which command to make `node` a voter. If `node` is None, the voter is a new machine."""
    if not is_generated:
        machine = "another machine" if node is None else f"the machine of node {node}"
        return (
            f"on {machine}, once a controller runs there, with that controller's file",
            "barnabas cluster add-controller --command-config FILE",
        )
    if node is None:
        return "on a new machine", "sudo barnabas join ID HOST --key cluster.key --vote"
    return f"on the machine of node {node}", f"sudo barnabas join {node} {hosts.get(node) or 'HOST'} --vote"


def describe_new_vote(node: int | None, hosts: Mapping[int, str | None], *, is_generated: bool) -> str:
    """Returns the advice of `suggest_new_vote` as part of a sentence."""
    place, command = suggest_new_vote(node, hosts, is_generated=is_generated)
    return f"run `{command}` {place}"
