"""Moves replicas between a broker's log directories, for `kafka-reassign-partitions`."""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping
from typing import Final

from client.client import Client
from client.errors import ClientError
from client.log_dirs import describe_log_dirs, move_to_directories
from common.escaping import escape
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

ANY: Final = "any"
PAUSE_S: Final = 0.1
Paths = dict[tuple[TopicPartition, int], str]
"""A log directory path for each replica, keyed by (partition, broker id)."""


def current_directories(client: Client, assignment: Mapping[TopicPartition, Collection[int]]) -> Paths:
    """Returns the log directory of each replica. Replicas on brokers that do not respond are omitted."""
    brokers = set().union(*assignment.values()).intersection(client.retry(client.view).nodes)
    found, _ = describe_log_dirs(client, sorted(brokers), assignment.keys())
    return {(name, each.broker): each.path for each in found for name in each.sizes}


class DirectoryMoves:
    def __init__(self, client: Client, targets: Paths, timeout_s: float) -> None:
        self._client, self._targets, self._timeout_s = client, targets, timeout_s
        self.brokers = sorted({broker for _, broker in targets})

    def start(self) -> None:
        self._move(self._targets)

    def cancel(self) -> bool:
        """Cancels the running moves between log directories, and returns whether there were any.

        A move is cancelled by asking the broker to move the replica to the directory that it is already in.
        """
        current, future = self._observe()
        moving = {replica: current[replica] for replica in self._targets if replica in future and replica in current}
        self._move(moving)
        return bool(moving)

    def progress(self) -> tuple[list[str], bool]:
        """Returns a status line for each move between log directories, and whether any of the moves is still in
        progress.
        """
        current, future = self._observe()
        lines = []
        for replica, target in sorted(self._targets.items()):
            name, broker = replica
            if replica not in current:
                lines.append(f"Partition {name} cannot be found in any live log directory on broker {broker}.")
            elif future.get(replica, current[replica]) == target:
                state = "is still in progress" if replica in future else "completed successfully"
                lines.append(f"Reassignment of replica {name}-{broker} {state}.")
            elif replica in future:
                how = f"is being moved to log dir {future[replica]} instead of {target}"
                lines.append(f"Partition {name} on broker {broker} {how}.")
            else:
                how = f"is not being moved from log dir {current[replica]} to {target}"
                lines.append(f"Partition {name} on broker {broker} {how}.")
        return lines, not future.keys().isdisjoint(self._targets)

    def _observe(self) -> tuple[Paths, Paths]:
        """Returns the replicas' current log directories, and the directories to which they are being copied."""
        found, failures = describe_log_dirs(self._client, self.brokers, {name for name, _ in self._targets})
        if failures:
            raise next(iter(failures.values()))
        return (
            {(name, each.broker): each.path for each in found for name in each.sizes},
            {(name, each.broker): each.path for each in found for name in each.future_sizes},
        )

    def _move(self, targets: Paths) -> None:
        """Starts moving replicas to the `targets` directories. The request is retried if a broker has not yet created
        its replica.
        """
        deadline_s = time.monotonic() + self._timeout_s
        for broker in self.brokers:
            left = {name: path for (name, each), path in sorted(targets.items()) if each == broker}
            while left:
                refused = move_to_directories(self._client, broker, left)
                for name, path in left.items():
                    if name not in refused:
                        what = f"{path} for replica {name} with broker {broker}"
                        print(escape(f"Successfully started moving log directory to {what} "))
                    elif refused[name].code != ErrorCode.REPLICA_NOT_AVAILABLE or time.monotonic() >= deadline_s:
                        raise ClientError(f"Failed to alter dir for {name}-{broker}: {refused[name]}")
                left = {name: left[name] for name in refused}
                if left:
                    time.sleep(PAUSE_S)
