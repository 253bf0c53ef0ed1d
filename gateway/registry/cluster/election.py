"""Elects the leader among the schema registries through a Kafka group.

Only the leader writes to `_schemas`. In each registry, a thread joins the group and sends heartbeats.

A registry trusts the election result for one session timeout after its last successful heartbeat. After that, the group
may have elected another leader.

Joining the group can be slow. The coordinator may wait for `group.initial.rebalance.delay.ms`, or until a killed
registry's session expires. The registry's first write should not have to wait that long. So before joining, a registry
lists the group's members. If the group is empty, or every member has the same URL as this registry, the registry acts
as leader at once.

Two registries that start together may then both lead briefly. That is safe, because the broker appends a registry's
batch only if the other registry has not written meanwhile (see `topic.py`).
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from hashlib import sha256
from typing import Final

import msgspec

from client.client import Client
from client.errors import ClientError, RefusedError
from client.membership import JoinOptions, Membership
from common.backoff import Backoff
from gateway.registry.cluster.election_protocol import (
    PROTOCOL,
    PROTOCOL_TYPE,
    Identity,
    assign_leader,
    identity_in,
    leader_in,
)
from gateway.registry.options import Options
from protocol.errors import ErrorCode

PAUSE_S: Final = 0.05
PAUSE_MAX_S: Final = 1.0
LEAVING_S: Final = 1.0
_JOIN_AGAIN: Final = (ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION, ErrorCode.UNKNOWN_MEMBER_ID)

logger = logging.getLogger(__name__)


class Election:
    def __init__(
        self, own: Identity, options: Options, connect: Callable[[float], Client], on_leading: Callable[[], object]
    ) -> None:
        """Prepares this registry's part in the election.

        `connect` creates a client with the given timeout in seconds.
        """
        self.own = own
        self.problem = "the election has not ended"
        """The reason why no registry is currently the leader. Ignore this text while there is a leader."""
        self._session_s = options.session_timeout_ms / 1000
        self._interval_s = options.heartbeat_interval_ms / 1000
        self._connect = connect
        self._on_leading = on_leading
        metadata = msgspec.json.encode(own)
        join_options = JoinOptions(
            options.group,
            f"barnabas-registry-{sha256(metadata).hexdigest()[:16]}",
            PROTOCOL_TYPE,
            PROTOCOL,
            metadata,
            options.session_timeout_ms,
            options.rebalance_timeout_ms,
        )
        self._clients = connect(self._session_s / 3), connect(options.rebalance_timeout_ms / 1000 + self._session_s)
        self._membership = Membership(join_options, *self._clients)
        self._is_joined = False
        self._elected: Identity | None = None
        self._good_until_s = 0.0
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name="registry-election", daemon=True)

    def leader(self) -> Identity | None:
        return self._elected if time.monotonic() < self._good_until_s and not self._stopped.is_set() else None

    def is_leader(self) -> bool:
        return self.leader() is self.own

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        """Leaves the election group, so that the other registries need not wait for this one's session to time out."""
        self._stopped.set()
        self._thread.join(LEAVING_S)
        with suppress(ClientError), self._connect(LEAVING_S) as client:
            self._membership.leave(client)

    def _run(self) -> None:
        pause_s, backoff = 0.0, Backoff(PAUSE_S, PAUSE_MAX_S)
        while not self._stopped.wait(pause_s):
            try:
                self._keep() if self._is_joined else self._join()
                pause_s = self._interval_s
                backoff.reset()
            except ClientError as error:
                pause_s = self._after(error) or backoff.next_delay()
        for client in self._clients:
            client.close()

    def _keep(self) -> None:
        began_s = time.monotonic()
        self._membership.heartbeat()
        self._good_until_s = began_s + self._session_s

    def _join(self) -> None:
        if not self._membership.member_id:
            self._lead_if_alone()
        members = self._membership.join()
        began_s = time.monotonic()
        self._elected = None  # Another member may learn in a moment that it leads.
        assignment = self._membership.sync(assign_leader(members))
        self._is_joined = True
        leader = leader_in(assignment)
        logger.info("the leader of the registries is %r", leader.url)
        self._accept(leader, began_s)

    def _lead_if_alone(self) -> None:
        began_s = time.monotonic()
        others = map(identity_in, self._membership.others())
        if self.own.master_eligibility and all(each is not None and each.url == self.own.url for each in others):
            self._accept(self.own, began_s)

    def _accept(self, leader: Identity, since_s: float) -> None:
        is_own = leader.url == self.own.url and self.own.master_eligibility
        self._elected, self._good_until_s = self.own if is_own else leader, since_s + self._session_s
        self.problem = "the election has not ended"
        if is_own:
            self._on_leading()

    def _after(self, error: ClientError) -> float | None:
        """Handles the failure of a request to the coordinator of the election group.

        Returns the seconds to wait before the next attempt, or None for the default backoff.
        """
        code = error.code if isinstance(error, RefusedError) else None
        if code in (*_JOIN_AGAIN, ErrorCode.FENCED_INSTANCE_ID):
            self._is_joined = False
            if code != ErrorCode.REBALANCE_IN_PROGRESS:
                self._elected = None
        if code == ErrorCode.FENCED_INSTANCE_ID:
            self._report(f"another registry has the address {self.own.url}: give each its own host.name")
            return self._session_s
        if isinstance(error, RefusedError) and error.is_retriable:
            self.problem = str(error)
        elif code not in _JOIN_AGAIN:
            self._report(str(error))
        return None

    def _report(self, problem: str) -> None:
        if problem != self.problem and not self._stopped.is_set():
            logger.warning("the election of the registries: %s", problem)
        self.problem = problem
