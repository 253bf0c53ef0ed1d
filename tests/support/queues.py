"""A worker of a share group that holds its records until a test acknowledges them."""

from __future__ import annotations

from client.client import Client
from client.offsets import leaders
from client.share_consumer import ShareConsumer
from client.share_groups import alter_start_offsets
from tests.support.waiting import wait_until

PATIENT = {
    **{f"group.{kind}.{key}session.timeout.ms": "1800000" for kind in ("share", "streams") for key in ("", "max.")},
    **{f"group.share.{key}record.lock.duration.ms": "1800000" for key in ("", "max.")},
    "group.streams.initial.rebalance.delay.ms": "0",
}
"""Settings of a node at which members keep their places and locks without heartbeats."""


def new_queue(client: Client, group: str, topic: str) -> None:
    """Creates a share group that begins with the first record of a topic."""
    alter_start_offsets(client, group, dict.fromkeys(leaders(client, [topic]), 0))


def holding(client: Client, group: str, topic: str, count: int) -> ShareConsumer:
    """Returns a new member that has acquired up to `count` records. Its session lives as long as the client."""
    worker = ShareConsumer(client, group, [topic])
    wait_until(lambda: worker.poll(0.2, count), "records of the queue")
    return worker
