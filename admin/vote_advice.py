"""Advises whether the controller quorum needs another voter, and which command adds one. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from admin.diagnosis.remedy import Command, as_root
from client.availability.rules import Allowances, Liveness, find_obstacles
from common.machines import Machine, group_by_machine

VOTERS_FOR_ONE_FAILURE: Final = 3


def find_critical_machines(machines: Mapping[int, Machine], voters: Collection[int]) -> dict[Machine, list[int]]:
    """Returns each machine whose loss would leave the quorum without a majority, with the voters that run on it."""
    everyone = frozenset(voters)
    healthy = Liveness(everyone, everyone, frozenset(), everyone)
    groups = group_by_machine({each: machines.get(each, each) for each in voters})
    return {name: own for name, own in groups.items() if find_obstacles(set(own), (), {}, healthy, Allowances())}


def choose_new_voter(machines: Mapping[int, Machine], voters: Collection[int], candidates: Iterable[int]) -> int | None:
    """Returns the candidate with the lowest node id among those that share no machine with a voter. None if there is no
    such candidate.
    """
    taken = {machines.get(each, each) for each in voters}
    return min((each for each in candidates if machines.get(each, each) not in taken), default=None)


def suggest_new_vote(node: int | None, hosts: Mapping[int, str | None], *, is_generated: bool) -> tuple[str, Command]:
    """Returns how to make `node` a voter: a phrase such as `on a new machine`, and the command to run there.

    If `node` is None, the advice is to add a new machine. `is_generated` says that `barnabas init` set up the cluster.
    """
    if not is_generated:
        machine = "another machine" if node is None else f"the machine of node {node}"
        return (
            f"on {machine}, once a controller runs there, with that controller's file",
            Command("barnabas cluster add-controller --command-config FILE", ("FILE",), needs_quorum=True),
        )
    if node is None:
        return "on a new machine", as_root("barnabas join ID HOST --key cluster.key --vote", "ID", "HOST")
    host = hosts.get(node)
    join = as_root(f"barnabas join {node} {host or 'HOST'} --vote", *(() if host else ("HOST",)))
    return f"on the machine of node {node}", join


def describe_new_vote(node: int | None, hosts: Mapping[int, str | None], *, is_generated: bool) -> str:
    """Returns the advice of `suggest_new_vote` as part of a sentence."""
    place, command = suggest_new_vote(node, hosts, is_generated=is_generated)
    return f"run `{command.line}` {place}"
