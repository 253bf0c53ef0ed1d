"""`barnabas cluster unregister`: unregisters a stopped broker or a non-voting controller."""

from __future__ import annotations

import argparse
from collections.abc import Mapping
from contextlib import suppress

from client.advice import command
from client.client import Client
from client.cluster import describe_quorum, unregister_broker, unregister_controller
from client.errors import ClientError, RefusedError, UnsupportedApiError
from client.topics import Partition, all_topics
from commands.arguments import client_of, output_format
from commands.terminal.questions import confirm
from commands.terminal.rows import Column, show, warn
from common.exits import OK
from common.listing import some_of
from common.quantities import pluralize
from protocol.ids import TopicPartition


def run(options: argparse.Namespace) -> int:
    role, forget = ("controller", _unregister_controller) if options.controller else ("broker", _unregister_broker)
    with client_of(options) as client:
        forget(client, options.node, is_agreed=options.yes)
    show([{role: options.node, "result": "forgotten"}], (Column(role), Column("result")), output_format(options))
    return OK


def _unregister_broker(client: Client, broker: int, *, is_agreed: bool) -> None:
    running = client.retry(client.view).nodes
    if broker in running:
        raise ClientError(f"Broker {broker} is running, and would register again immediately: stop it first")
    held = {
        TopicPartition(topic.name, each.number): each
        for topic in all_topics(client)
        for each in topic.partitions
        if broker in each.replicas
    }
    _warn_of_replicas(broker, held, set(running))
    _warn_of_vote(client, broker)
    left = f", and with it {pluralize(len(held), 'replica')}" if held else ""
    confirm(f"Unregister broker {broker}{left}?", is_agreed)
    unregister_broker(client, broker)


def _warn_of_replicas(broker: int, held: Mapping[TopicPartition, Partition], running: set[int]) -> None:
    only = [name for name, each in held.items() if each.replicas == [broker]]
    offline = [name for name, each in held.items() if each.leader is None and len(each.replicas) > 1]
    if only:
        warn(
            f"Broker {broker} has the only replica of {pluralize(len(only), 'partition')}: {some_of(only)}. Their "
            "records are lost unless it returns with its disks."
        )
    if offline:
        warn(f"Broker {broker} may have the last records of {some_of(offline)}, which no other replica can lead.")
    if rest := len(held) - len(only) - len(offline):
        has_room = all(running.difference(each.replicas) for each in held.values())
        how = f"`{command('cluster', 'decommission', str(broker))}` does" if has_room else "too few of them are running"
        warn(f"Unregistering does not rebuild its {pluralize(rest, 'replica')} on other brokers: {how}.")


def _warn_of_vote(client: Client, node: int) -> None:
    with suppress(RefusedError, UnsupportedApiError):  # Unregistering needs neither the permission nor a quorum.
        quorum, _ = describe_quorum(client, of_controllers=client.of_controllers)
        if any(each.replica_id == node for each in quorum.current_voters):
            remove = command("cluster", "remove-controller", str(node))
            warn(f"Node {node} is still a voter. If its controller is gone too, run `{remove}`.")


def _unregister_controller(client: Client, controller: int, *, is_agreed: bool) -> None:
    quorum, _ = describe_quorum(client, of_controllers=client.of_controllers)
    if any(each.replica_id == controller for each in quorum.current_voters):
        raise ClientError(
            f"Controller {controller} is still a voter: run `cluster remove-controller {controller}` first"
        )
    confirm(f"Unregister controller {controller}?", is_agreed)
    unregister_controller(client, controller)
