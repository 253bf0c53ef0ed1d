"""Reports each node where applications cannot use the client listener or the schema registry."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.node_health import find_closed_ports
from admin.diagnosis.findings.node_remedies import RESTART_SERVICE, SHOW_JOURNAL
from admin.diagnosis.remedy import Advice, advise, as_root, join_steps
from admin.diagnosis.snapshot import AccessOutcome, AccessProbe, Broker, Snapshot
from admin.revocation import ADMIN_USER, REGISTRY_USER
from client.addresses import Address
from protocol.extensions.client_access import CLIENTS_LISTENER

_READ_LOG: Final = "check the node's log on {host} (with --dir, it is node.log in that folder)"
_WITHOUT_LOGIN: Final = {
    AccessOutcome.PASSWORD_REFUSED: f"the password of {ADMIN_USER} is rejected",
    AccessOutcome.NO_PASSWORD: f"this command does not have the password of {ADMIN_USER}",
}


def find(snapshot: Snapshot) -> Iterator[Finding]:
    for broker in snapshot.brokers:
        if broker.client_listener is not None:
            yield from _of_listener(broker.client_listener, broker, snapshot)
        if broker.registry is not None and broker.registry.has_failed:
            yield _of_registry(broker.registry, broker)
    outcomes = {each.id: each.client_listener.outcome for each in snapshot.brokers if each.client_listener}
    for outcome, reason in _WITHOUT_LOGIN.items():
        if nodes := [node for node, each in outcomes.items() if each is outcome]:
            yield Finding(
                kinds.ACCESS_NOT_CHECKED,
                Severity.NOTE,
                f"logins at node {some(nodes)} were not checked, only the port and the certificate: {reason}",
                f"put basic.auth.user.info={ADMIN_USER}:PASSWORD, with the current password, into admin.properties or "
                "the file of --command-config",
            )


def _of_listener(probe: AccessProbe, broker: Broker, snapshot: Snapshot) -> Iterator[Finding]:
    name = f"{Address(probe.host, probe.port)}, the client listener of node {broker.id}"
    subject = f"{broker.id}:{CLIENTS_LISTENER}"
    if probe.outcome is AccessOutcome.SKIPPED:
        text = f"the client listener of node {broker.id} was not checked: {probe.error}"
        yield Finding(kinds.ACCESS_NOT_CHECKED, Severity.NOTE, text, "try it with an application's settings", subject)
    elif probe.outcome is AccessOutcome.UNREACHABLE:
        yield from _of_closed_port(probe, broker, snapshot, name, subject)
    elif probe.has_failed and not probe.is_conclusive:
        yield _describe_unchecked(probe, name)
    elif probe.outcome is AccessOutcome.INVALID_CERTIFICATE:
        yield Finding(
            kinds.LISTENER_CERTIFICATE_INVALID,
            Severity.CRITICAL,
            f"applications cannot use {name}: {probe.error}",
            advise(
                f"on {broker.host}, put a valid certificate for {probe.host} with its whole chain into the file of "
                "listener.name.clients.ssl.keystore.location, and its CA into that of "
                "listener.name.clients.ssl.truststore.location. Then run there",
                RESTART_SERVICE,
            ),
            subject,
        )
    elif probe.has_failed:
        yield Finding(
            kinds.LISTENER_LOGIN_FAILS,
            Severity.CRITICAL,
            f"logins fail at {name}: {probe.error}",
            join_steps(
                advise(_READ_LOG.format(host=broker.host), SHOW_JOURNAL),
                "Also check its connection limits, and any proxy in front of it",
            ),
            subject,
        )


def _of_closed_port(
    probe: AccessProbe, broker: Broker, snapshot: Snapshot, name: str, subject: str
) -> Iterator[Finding]:
    """Yields a finding for a broker's client port that this machine cannot connect to.

    The nodes also try to connect to each other's ports, and their results are taken into account:

    - If another check already reports that the nodes cannot connect to this port, nothing is yielded.
    - If a node can connect to the port, the fault may be in this machine's network. The finding then says only that the
      port could not be checked.
    """
    wanted = broker.id, CLIENTS_LISTENER
    by_peers = [each for peer in snapshot.brokers for each in peer.health.report.listeners]
    is_reached = any((each.node, each.name) == wanted and each.failing_ms is None for each in by_peers)
    closed = {(each.listener.node, each.listener.name): each.listener for each in find_closed_ports(snapshot)}
    reported = closed.get(wanted)
    if reported is not None and reported.should_be_reachable:
        return
    if probe.is_conclusive and not is_reached:
        yield Finding(
            kinds.LISTENER_UNREACHABLE,
            Severity.CRITICAL,
            f"this machine cannot connect to {name}, so applications probably cannot either: {probe.error}",
            _advise_on_port(probe),
            subject,
        )
    elif reported is None:
        yield _describe_unchecked(probe, name)


def _of_registry(probe: AccessProbe, broker: Broker) -> Finding:
    name = f"{Address(probe.host, probe.port)}, the schema registry of node {broker.id}"
    if not probe.is_conclusive:
        return _describe_unchecked(probe, name)
    remedy: Advice = join_steps(
        advise(_READ_LOG.format(host=broker.host), SHOW_JOURNAL),
        "If the registry's ACLs are missing, repeat `init` on the first machine",
        advise(f"If its user {REGISTRY_USER} was deleted or has another password", as_root("barnabas replace-key")),
    )
    if probe.outcome is AccessOutcome.UNREACHABLE:
        remedy = _advise_on_port(probe)
    elif (listener := broker.client_listener) is not None and listener.has_failed and listener.host != broker.host:
        remedy = (
            f"the registry connects to {listener.host} too, so let /etc/hosts on each node map that name to the node's "
            "private address. If you need no registry, set gateway.registry.port=-1 in server.properties, and restart"
        )
    text = f"applications cannot use {name}: {probe.error}"
    return Finding(kinds.REGISTRY_FAILING, Severity.WARNING, text, remedy, str(broker.id))


def _describe_unchecked(probe: AccessProbe, name: str) -> Finding:
    text = f"cannot check {name}, from this machine: {probe.error}"
    remedy = f"no action is needed if only applications can use that address. Otherwise {_advise_on_port(probe)}"
    return Finding(kinds.ACCESS_NOT_CHECKED, Severity.NOTE, text, remedy, name)


def _advise_on_port(probe: AccessProbe) -> str:
    return f"open port {probe.port} in the firewall of {probe.host}, and check that this name resolves to the node"
