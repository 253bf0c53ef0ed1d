"""Helpers that build ZooKeeper states. Node N has the directory `dN` at first, and `eN` after it has lost that."""

from __future__ import annotations

from typing import Any

from client.addresses import Address
from zookeeper.discovery.roster import Member, Presence, Roster

ME = "me"


def member(node_id: int | None, directory: str) -> Member:
    host = f"host{node_id}"
    is_generated = node_id is None or node_id > 1000
    return Member(directory, Address(host, 14092), Address(host, 9092), Address(host, 9092), is_generated)


def roster(*voters: int, cluster_id: str = "old", **more: Any) -> Roster:
    members = {each: member(each, f"d{each}") for each in voters}
    known = {each: f"d{each}" for each in voters}
    return Roster(cluster_id, voters=known, members=members, highest_id=max(voters, default=-1), **more)


def empty(node_id: int | None, *, answers: bool = True, token: str = "") -> Presence:
    return Presence(token or f"t{node_id}", node_id, f"e{node_id}{token}", None, seen=(ME,) * answers)


def running(node_id: int, *, leads: bool = False, answers: bool = True, disk: str = "d") -> Presence:
    return Presence(f"t{node_id}", node_id, f"{disk}{node_id}", "old", True, leads, (ME,) * answers)
