"""Checks each node of a `barnabas init` cluster at the addresses that applications use, without writing records.

The administrator's own connection uses a different port than applications do, and logs in with a certificate. So that
connection can work while applications are locked out. Only this separate check would notice the lockout.
"""

from __future__ import annotations

import math
import ssl
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Final

from admin.diagnosis.access_probes import probe_listener, probe_registry
from admin.diagnosis.node_pages import is_local_host
from admin.diagnosis.probes import AT_ONCE
from admin.diagnosis.snapshot import AccessOutcome, AccessProbe, Broker, Outcome, Snapshot
from admin.revocation import ADMIN_USER
from client.addresses import Address
from client.broker_status import ask_status
from client.client import Client
from client.errors import ClientError
from client.schemas.access import access_of, basic
from credentials.contexts import IDENTIFICATION
from credentials.errors import CredentialsError
from credentials.outgoing import Outgoing, read_file
from credentials.stores import trusted_certificates
from protocol.extensions.client_access import ClientAccess, ClientListener, RegistryStatus
from protocol.extensions.node_status import CLIENT_ACCESS
from protocol.internal_topics import SCHEMAS_TOPIC
from protocol.sasl.scram import SCRAM_SHA_512

WAKE_INTERVAL_S: Final = 3600.0
PASSWORD_RETRY_S: Final = 86_400.0
"""How long to wait before trying a rejected password again.

Frequent attempts would fill the node's log, and would look as if an application were locked out.
"""


@dataclass
class NodeHistory:
    """The results of the earlier access checks of one node.

    An access check connects to the node's client listener or schema registry in the same way as an application.
    """

    listener_worked_at: Address | None = None
    registry_worked_at: Address | None = None
    refused_password: str | None = field(default=None, repr=False)
    refused_s: float = -math.inf
    registry: AccessProbe | None = None
    registry_asked_s: float = -math.inf

    def may_try(self, password: str, now_s: float) -> bool:
        return password != self.refused_password or now_s - self.refused_s >= PASSWORD_RETRY_S

    def is_registry_due(self, status: RegistryStatus, now_s: float) -> bool:
        """Whether the node's schema registry should be checked now.

        A running registry is checked every time. Checking a stopped registry starts its process, so a stopped registry
        is checked only once per WAKE_INTERVAL_S.

        After a failure, even a stopped registry is checked every time. Otherwise `doctor --watch` could send an alert
        about a registry that has already recovered.
        """
        if status.is_running or status.is_failing or (self.registry is not None and self.registry.is_problem):
            return True
        by_anyone_s = math.inf if status.checked_ago_s is None else status.checked_ago_s
        return min(now_s - self.registry_asked_s, by_anyone_s) >= WAKE_INTERVAL_S


class AccessChecker:
    def __init__(
        self, properties: Mapping[str, str], histories: dict[int, NodeHistory] | None, *, is_on_node: bool
    ) -> None:
        """Creates a checker that uses the caller's client `properties`.

        `histories` keeps earlier results by node id. `doctor --watch` passes the same dictionary to every checker that
        it creates. A one-time check passes None.
        """
        self._properties = properties
        self._is_watching = histories is not None
        self._histories = {} if histories is None else histories
        self._is_first_check = not histories
        self._is_on_node = is_on_node
        # Another user's login may be for another registry, so it must not go to these nodes.
        user, _, password = properties.get("basic.auth.user.info", "").strip().partition(":")
        self._password = password if user == ADMIN_USER and password else None

    def collect(self, snapshot: Snapshot, accesses: Mapping[int, ClientAccess], own: Outgoing) -> None:
        """Checks each broker's client listener and schema registry, and stores the results in the snapshot.

        `accesses` has the results of `ask_access`, by broker. `own` has the caller's security settings, which provide
        the trust store.
        """
        for removed in self._histories.keys() - {each.id for each in snapshot.brokers}:
            del self._histories[removed]
        has_schemas = _can_serve_schemas(snapshot)
        with ThreadPoolExecutor(AT_ONCE) as pool:
            checks = [
                pool.submit(self._check_node, each, accesses[each.id], own, has_schemas)
                for each in snapshot.brokers
                if each.id in accesses
            ]
        try:
            for each in checks:
                each.result()
        except CredentialsError as error:
            raise ClientError(str(error)) from None

    def _check_node(self, broker: Broker, access: ClientAccess, own: Outgoing, has_schemas: bool) -> None:
        history = self._histories.setdefault(broker.id, NodeHistory())
        if access.listener is not None and (access.listener.host, access.listener.port) != (broker.host, broker.port):
            broker.client_listener = self._check_listener(broker, access.listener, history)
        if access.registry is None:
            return
        # The registry depends on both, so it would only repeat their findings, after its timeouts.
        can_work = has_schemas and not (broker.client_listener is not None and broker.client_listener.is_problem)
        # A node that has started together with its watcher has enough to do.
        is_due = not self._is_first_check and history.is_registry_due(access.registry, time.monotonic())
        if can_work and (is_due or not self._is_watching):
            history.registry = self._check_registry(broker, access.registry, history, own)
            history.registry_asked_s = time.monotonic()
        broker.registry = history.registry

    def _check_listener(self, broker: Broker, listener: ClientListener, history: NodeHistory) -> AccessProbe:
        advertised, direct = Address(listener.host, listener.port), Address(broker.host, listener.bound_port)
        if not listener.takes_passwords:
            return _skip(advertised, f"it needs something other than TLS and a password for {SCRAM_SHA_512.name}")
        password = self._choose_password(history)
        trusted = listener.issuers or trusted_certificates(self._properties, read_file) or ()
        security = _build_security("".join(trusted), listener.checks_host, password)
        probe = last = probe_listener(advertised, security)
        if not probe.has_failed:
            history.listener_worked_at = advertised
        elif history.listener_worked_at != advertised and advertised == direct:
            probe.is_conclusive = probe.outcome is not AccessOutcome.UNREACHABLE or self._is_local(broker)
        elif history.listener_worked_at != advertised:
            # From inside its network, a public address may lead nowhere, or to the router.
            last = probe_listener(advertised, security, via=direct)
            probe.is_conclusive = False
            if last.has_failed and last.outcome is not AccessOutcome.UNREACHABLE:
                probe = last
        if last.outcome is AccessOutcome.PASSWORD_REFUSED:
            history.refused_password, history.refused_s = password, time.monotonic()
        if probe.outcome is AccessOutcome.WORKS and password is None:
            probe.outcome = AccessOutcome.PASSWORD_REFUSED if self._password else AccessOutcome.NO_PASSWORD
        return probe

    def _check_registry(
        self, broker: Broker, status: RegistryStatus, history: NodeHistory, own: Outgoing
    ) -> AccessProbe:
        address = Address(broker.host, status.port)
        # The registry would pass the login on to that listener, and wait for a minute.
        is_listener_failing = broker.client_listener is not None and broker.client_listener.has_failed
        password = None if is_listener_failing else self._choose_password(history)
        probe = probe_registry(address, self._choose_tls(status, own), password and basic(ADMIN_USER, password))
        if not probe.has_failed:
            history.registry_worked_at = address
        elif history.registry_worked_at != address and probe.outcome is not AccessOutcome.FAILS:
            is_connected = probe.outcome is not AccessOutcome.UNREACHABLE
            probe.is_conclusive = not status.is_customized and (is_connected or self._is_local(broker))
        return probe

    def _choose_tls(self, status: RegistryStatus, own: Outgoing) -> Callable[[], ssl.SSLContext] | None:
        if not status.has_tls:
            return None
        context = own.tls()
        if status.is_customized or context is None:
            return access_of(self._properties).tls  # This also loads the system's CAs, which is slow.
        return lambda: context

    def _choose_password(self, history: NodeHistory) -> str | None:
        return self._password if self._password and history.may_try(self._password, time.monotonic()) else None

    def _is_local(self, broker: Broker) -> bool:
        """Whether the broker runs on this machine.

        A local address is not enough to prove this, because the address may be a tunnel to the broker. So this machine
        must also be a cluster node. Telling a local broker from a tunnel matters, because a tunnel might forward only
        some of the broker's ports.
        """
        return self._is_on_node and is_local_host(broker.host)


def ask_access(client: Client, broker: Broker) -> ClientAccess:
    """Asks a broker how applications reach it. Raises ClientError."""
    statuses = ask_status(client, broker.id, CLIENT_ACCESS.key, CLIENT_ACCESS.type)
    if not statuses:
        raise ClientError(f"broker {broker.id} does not report its client listener")
    return statuses[0]


def _can_serve_schemas(snapshot: Snapshot) -> bool:
    responding = {each.id for each in snapshot.brokers if each.probe and each.probe.outcome is Outcome.ANSWERS}
    leaders = {each.leader for topic in snapshot.topics if topic.name == SCHEMAS_TOPIC for each in topic.partitions}
    return not snapshot.no_quorum and leaders <= responding


def _skip(address: Address, reason: str) -> AccessProbe:
    return AccessProbe(host=address.host, port=address.port, outcome=AccessOutcome.SKIPPED, error=reason)


@lru_cache(maxsize=8)  # Hashing the password costs more than the rest of a login.
def _build_security(trusted: str, checks_host: bool, password: str | None) -> Outgoing:
    properties = {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": trusted} if trusted else {}
    properties[IDENTIFICATION] = "https" if checks_host else ""
    if password is None:
        return Outgoing("SSL", properties)
    quoted = password.replace("\\", "\\\\").replace('"', '\\"')
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    properties["sasl.mechanism"] = SCRAM_SHA_512.name
    properties["sasl.jaas.config"] = f'{module} required username="{ADMIN_USER}" password="{quoted}";'
    return Outgoing("SASL_SSL", properties)
