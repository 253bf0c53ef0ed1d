"""Executes the plan of a rebalance or a decommission, in batches and under a throttle.

The executor stores nothing. After an interruption, the cluster finishes the current batch, and the next run plans from
the cluster's state at that time. Before each batch, the executor waits until no other move is running. It skips a
planned move if the partition has changed since planning.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from typing import Final, NamedTuple

from admin.balance import throttle
from admin.balance.batches import find_disks, next_batch
from admin.balance.layout import Layout, Move, Moves
from admin.balance.observe import Observation, all_directories, largest_sizes, observe, running_moves
from client.advice import command
from client.client import Client
from client.elections import elect_leaders
from client.errors import ClientError, RefusedError, UnreachableError
from client.log_dirs import Directory, move_to_directories
from client.reassignments import reassign, reassignments
from client.topics import Partition, everything
from common.interrupts import cleanup_on_interrupt
from common.listing import some_of
from common.quantities import pluralize, size_text
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

POLL_S: Final = 1.0
ROUNDS_MAX: Final = 10
"""The maximum number of plans that one `rebalance` or `decommission` executes. A new plan is needed if the cluster
changes during the moves."""
PROPAGATION_S: Final = 15.0
"""How long the brokers may take to report the result of a move."""
DELETION_S: Final = 120.0
"""How long to wait for disk space to be freed after replicas have moved.

Brokers delete the old replicas after file.delete.delay.ms, 60 s by default.
"""
_CANNOT_RELOCATE: Final = (ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.POLICY_VIOLATION)
"""The errors with which a broker refuses to move a replica between its log directories.

INVALID_TOPIC_EXCEPTION means that the topic's name is too long for the copy's temporary directory. POLICY_VIOLATION
means that the broker cannot move this kind of log.
"""


class MoveError(ClientError):
    """A rebalance or decommission cannot continue with its planned moves."""


class Reporter(NamedTuple):
    """The callbacks through which the executor reports progress and errors."""

    say: Callable[[str], None]
    wait: Callable[..., None]
    """Waits for moves, and shows their progress."""
    fail: Callable[[str, ClientError], None]


def retry[T](client: Client, attempt: Callable[[], T]) -> T:
    """Calls `attempt`, which must be idempotent, and calls it again after a retriable error.

    Unlike `Client.retry`, it also retries after REQUEST_TIMED_OUT and UNKNOWN_TOPIC_OR_PARTITION.
    UNKNOWN_TOPIC_OR_PARTITION occurs if a topic is deleted after `attempt` has listed the topics.
    """

    def wrapped() -> T:
        try:
            return attempt()
        except RefusedError as error:
            if error.code in (ErrorCode.REQUEST_TIMED_OUT, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
                raise UnreachableError(str(error)) from error
            raise

    return client.retry(wrapped)


def missing_brokers(move: Move, alive: Collection[int]) -> set[int]:
    """Returns the brokers that a move needs in order to finish, but that are down."""
    has_source = any(broker in alive for broker in move.before)
    return {*move.receivers, *(() if has_source else move.before)}.difference(alive)


class Executor:
    def __init__(
        self, client: Client, rate: int | None, per_broker: int, max_disk_usage: float, reporter: Reporter
    ) -> None:
        self._client = client
        self._rate = rate
        self._per_broker = per_broker
        self._max_disk_usage = max_disk_usage
        self._say, self._wait, self._fail = reporter
        self._warned: set[int] = set()
        self._unrelocatable: set[TopicPartition] = set()
        """The partitions that brokers refuse to move between their directories."""

    def observe(self) -> Observation:
        found = retry(self._client, lambda: observe(self._client, self._max_disk_usage))
        partitions = dict(found.layout.partitions)
        self._unrelocatable &= partitions.keys()
        partitions |= {name: partitions[name]._replace(can_relocate=False) for name in self._unrelocatable}
        return found._replace(layout=Layout(found.layout.brokers, partitions))

    def remove_throttles(self, topics: Collection[str] | None = None) -> None:
        """Removes all throttles that the moves in progress do not need, even those from an earlier run of the command.

        A throttle has two parts: a rate limit in each broker's settings, and a list of throttled replicas in each
        topic's settings. If a broker is down, its rate limit remains until a later run removes it. The leftover limit
        is harmless: it applies only to listed replicas, and the lists have been removed.
        """
        client = self._client
        retry(client, lambda: throttle.end(client, reassignments(client), {}, topics))

    def run(self, layout: Layout, moves: Moves) -> bool:
        """Executes the moves in batches. Returns False if a new plan is needed, because moves were skipped or rejected.

        Raises ClientError.
        """
        client = self._client
        alive = {broker for broker, each in layout.brokers.items() if each.is_alive}
        pending = dict(moves)
        done: Moves = {}
        with self._cleanup():
            retry(client, lambda: throttle.change_rate(client, self._rate))
            self._wait_for_others()
            while pending:
                if not alive <= client.retry(client.fresh_view).nodes.keys():
                    return False
                present = self._partitions()
                valid = {
                    name: move
                    for name, move in pending.items()
                    if name in present and present[name].replicas == move.before and present[name].leader is not None
                }
                batch = self._next_batch(valid)
                pending = {name: move for name, move in valid.items() if name not in batch}
                done |= self._run_batch(batch)
                copied, total = (size_text(sum(move.copied_bytes for move in each.values())) for each in (done, moves))
                self._say(
                    f"Moved {len(done):,} of {pluralize(len(moves), 'partition')}, and copied {copied} of {total}."
                )
                if pending:
                    self._wait_for_others()
        return len(done) == len(moves)

    @contextmanager
    def _cleanup(self) -> Iterator[None]:
        unused = self._client.clone()

        def give_up() -> None:
            self._client = unused
            self._say(
                "Stopped. The cluster finishes the moves that have begun, under their throttle. Run this command again "
                f"to continue, or `{command('cluster', 'reassign', '--cancel')}` to undo those moves."
            )
            self.remove_throttles()

        try:
            with cleanup_on_interrupt(give_up):
                yield
        except ClientError:
            with suppress(ClientError):
                self.remove_throttles()
            raise

    def _wait_for_others(self) -> None:
        client = self._client
        while True:
            running = retry(client, lambda: running_moves(reassignments(client), self._directories()))
            alive = client.retry(client.view).nodes
            active = {name: move for name, move in running.items() if not missing_brokers(move, alive)}
            if not active:
                return
            self._say(f"Waiting for {pluralize(len(active), 'partition')} already moving: {some_of(sorted(active))}.")
            self._wait(client, active, skips_blocked=True)
            self._elect(active.keys())
            self.remove_throttles()

    def _next_batch(self, moves: Moves) -> Moves:
        """Returns the next moves that fit on the disks. If none fits, waits for space, and raises MoveError on timeout.

        While moves run, a disk may fill up beyond `max_disk_usage`, to halfway between that value and 100%. For
        example, if `max_disk_usage` is 80%, a disk may become 90% full.
        """
        until = time.monotonic() + DELETION_S
        limit = (1 + self._max_disk_usage) / 2
        while True:
            directories = retry(self._client, lambda: self._directories(moves))
            hosts = {node.id: node.address.host for node in self._client.view().nodes.values()}
            sizes = largest_sizes(directories)  # Partitions grow while a plan runs.
            current = {name: move._replace(size=sizes.get(name, move.size)) for name, move in moves.items()}
            batch = {
                name: moves[name]
                for name in next_batch(current, find_disks(directories, hosts, limit), self._per_broker)
            }
            if batch or not moves:
                return batch
            if time.monotonic() > until:
                targets = sorted({f"{path} on broker {n}" for m in moves.values() for n, path in m.directories.items()})
                raise MoveError(
                    f"The remaining moves do not fit into {some_of(targets)}. Free space, and run this again"
                )
            time.sleep(POLL_S)

    def _run_batch(self, batch: Moves) -> Moves:
        """Throttles and starts a batch of moves, waits for them, and elects the preferred leaders.

        Returns the moves that were made.
        """
        client, rate = self._client, self._rate
        if rate is not None:
            for broker in retry(client, lambda: throttle.add(client, batch, rate)) - self._warned:
                self._warned.add(broker)
                self._say(
                    f"WARN Broker {broker} has a throttle of its own, which applies instead of {size_text(rate)}/s."
                )
        refused = retry(client, lambda: self._start(batch))
        for name, error in refused.items():
            if error.code in _CANNOT_RELOCATE and batch[name].relocated:
                self._unrelocatable.add(name)
            elif error.code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:  # The topic was just deleted.
                self._fail(str(name), error)
        started = {name: move for name, move in batch.items() if name not in refused}
        self._wait(client, started)
        self._verify(started)
        self._elect(started.keys())
        self.remove_throttles({name.topic for name in batch})
        return started

    def _start(self, batch: Moves) -> dict[TopicPartition, RefusedError]:
        """Starts a batch of moves, and returns an error for each rejected move.

        Log directories are assigned first, so that brokers create new replicas in the right place.
        """
        client = self._client
        refused = {}
        receivers = {broker for move in batch.values() for broker in move.directories}
        for broker in sorted(receivers & client.view().nodes.keys()):
            paths = {name: move.directories[broker] for name, move in batch.items() if broker in move.directories}
            for name, error in move_to_directories(client, broker, paths).items():
                if broker in batch[name].before or error.code not in (
                    ErrorCode.REPLICA_NOT_AVAILABLE,
                    *_CANNOT_RELOCATE,
                ):
                    refused[name] = error
        wanted = {name: move.after for name, move in batch.items() if move.after != move.before and name not in refused}
        return refused | (reassign(client, wanted, keeps_replication_factor=True) if wanted else {})

    def _verify(self, moves: Moves) -> None:
        """Checks that the finished moves have put the replicas where they were planned, and raises MoveError if not.

        A mismatch means that somebody else has cancelled or replaced the move. The move is not retried, because a retry
        would undo that person's change.
        """
        until = time.monotonic() + PROPAGATION_S
        relocated = [name for name, move in moves.items() if move.relocated]
        while True:
            present = self._partitions()
            undone = {name for name, move in moves.items() if name in present and present[name].replicas != move.after}
            for each in retry(self._client, lambda: self._directories(relocated)) if relocated else ():
                undone.update(
                    name
                    for name in each.sizes
                    if each.broker in moves[name].relocated and moves[name].directories[each.broker] != each.path
                )
            if not undone:
                return
            if time.monotonic() > until:
                raise MoveError(f"The move of {some_of(sorted(undone))} was cancelled or replaced, so this run ends")
            time.sleep(POLL_S / 5)

    def _elect(self, partitions: Collection[TopicPartition]) -> None:
        """Elects the preferred leaders.

        If a preferred replica cannot lead yet, the controller's periodic election will elect it later.
        """
        client = self._client
        _, refused = retry(client, lambda: elect_leaders(client, partitions)) if partitions else ([], {})
        for name, error in refused.items():
            if error.code not in (ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
                self._fail(str(name), error)

    def _partitions(self) -> dict[TopicPartition, Partition]:
        _, topics = everything(self._client)
        return {TopicPartition(topic.name, each.number): each for topic in topics for each in topic.partitions}

    def _directories(self, partitions: Collection[TopicPartition] | None = None) -> list[Directory]:
        return all_directories(self._client, self._client.fresh_view().nodes, partitions)
