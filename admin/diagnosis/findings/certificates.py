"""Checks whether the certificates of listeners, of CAs or of this client expire soon."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.remedy import Advice, advise, join_steps
from admin.diagnosis.setups import Setup, find_setup, suggest_compose
from admin.diagnosis.snapshot import Snapshot
from client.addresses import Address
from common.quantities import duration_text
from protocol.extensions.forecast_status import EXPIRES_SOON_MS

_OF_UNKNOWN_SETUP: Final = (
    "In the secure Compose cluster, the service `certificates` renews it. Apache Kafka reloads it only when you set "
    "the broker's listener.name.LISTENER.ssl.keystore.location to the same path again"
)
_RENEW_CA: Final = "add a new CA to the trust stores of all nodes and clients, and then let it issue new certificates"
_RENEW_CONTROLLER: Final = "replace the certificate in the key store of its controller listener; no restart is needed"


def find(snapshot: Snapshot) -> Iterator[Finding]:
    yield from _of_addresses(snapshot)
    yield from _of_other_listeners(snapshot)
    yield from _of_authorities(snapshot)
    yield from _of_controllers(snapshot)
    for each in snapshot.own_certificates:
        if not each.is_authority and each.overdue_ms < snapshot.taken_ms:
            remedy = "replace the certificate in the key store (ssl.keystore.location in the file of --command-config)"
            yield from _check(snapshot, each.expires_ms, "this client", remedy)


def _check(snapshot: Snapshot, expires_ms: int, owner: str, remedy: Advice, subject: str = "") -> Iterator[Finding]:
    left_ms = expires_ms - snapshot.taken_ms
    if left_ms < EXPIRES_SOON_MS:
        when = f"expires in {duration_text(left_ms / 1000)}" if left_ms > 0 else "has expired"
        yield Finding(
            kinds.CERTIFICATE_EXPIRES if left_ms > 0 else kinds.CERTIFICATE_EXPIRED,
            Severity.WARNING if left_ms > 0 else Severity.CRITICAL,
            f"the certificate of {owner} {when}",
            remedy,
            subject or owner,
        )


def _of_addresses(snapshot: Snapshot) -> Iterator[Finding]:
    probes = [*snapshot.bootstrap, *(each.probe for each in snapshot.brokers if each.probe is not None)]
    for address, probe in {Address(each.host, each.port): each for each in probes}.items():
        expires_ms = probe.certificate_ends_ms
        if expires_ms is not None and expires_ms - probe.certificate_warning_ms < snapshot.taken_ms:
            yield from _check(snapshot, expires_ms, str(address), _advise_renewal(snapshot))


def _advise_renewal(snapshot: Snapshot) -> Advice:
    text = (
        "replace the certificate in that broker's key store (ssl.keystore.location). Barnabas loads it within seconds"
    )
    setup = find_setup(snapshot)
    if setup is Setup.COMPOSE:
        renew = suggest_compose(snapshot, "start", "certificates")
        return join_steps(text, advise("In the secure Compose cluster, this renews it", renew))
    return join_steps(text, _OF_UNKNOWN_SETUP if setup is Setup.UNKNOWN else "")


def _of_other_listeners(snapshot: Snapshot) -> Iterator[Finding]:
    for broker in snapshot.brokers:
        probed_ms = None if broker.probe is None else broker.probe.certificate_ends_ms
        listeners = defaultdict(list)
        for each in broker.forecast.certificates:
            if not each.is_authority and each.expires_ms != probed_ms and each.overdue_ms < snapshot.taken_ms:
                listeners[each.expires_ms].append(each.listener)
        for expires_ms, names in listeners.items():
            remedy = "replace the certificate in the key store of that listener; no restart is needed"
            yield from _check(snapshot, expires_ms, f"listener {some(names)} of broker {broker.id}", remedy)


def _of_authorities(snapshot: Snapshot) -> Iterator[Finding]:
    stores = {f"broker {each.id}": each.forecast.certificates for each in snapshot.brokers}
    users = defaultdict(list)
    for user, certificates in (stores | {"this client": snapshot.own_certificates}).items():
        for expires_ms in {each.expires_ms for each in certificates if each.is_authority}:
            users[expires_ms].append(user)
    for expires_ms, names in sorted(users.items()):
        yield from _check(snapshot, expires_ms, f"the CA of {some(names)}", _RENEW_CA, f"CA {expires_ms}")


def _of_controllers(snapshot: Snapshot) -> Iterator[Finding]:
    brokers = {each.id for each in snapshot.brokers}
    for voter in snapshot.quorum.voters if snapshot.quorum else ():
        if voter.is_certificate_expired:
            text = f"the certificate of controller {voter.id} has expired, so it cannot take part in the next election"
            yield Finding(kinds.CERTIFICATE_EXPIRED, Severity.CRITICAL, text, _RENEW_CONTROLLER, str(voter.id))
        elif voter.is_certificate_expiring and voter.id not in brokers:
            text = f"the certificate of controller {voter.id}, or that of its CA, expires within 30 days"
            yield Finding(kinds.CERTIFICATE_EXPIRES, Severity.WARNING, text, _RENEW_CONTROLLER, str(voter.id))
