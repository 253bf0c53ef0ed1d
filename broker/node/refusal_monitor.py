"""Records failed logins, denied requests and crashes in the node's table of refusals
(`broker/environment/refusals.py`). Reports the entries whose cause still exists.

The table has no successful requests, so it cannot show that a cause has been fixed. So before each report, the entries
are checked against the current ACLs, limits and sessions. For example, a denied request is no longer reported once an
ACL allows it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

import msgspec

from broker.security import denials
from broker.security.deleted_users import KEPT_MS
from protocol.acls import Operation, PatternType, ResourceType
from protocol.errors import ErrorCode
from protocol.extensions.refusals import DenyAcl, Refusal, RefusalKey, RefusalKind
from protocol.sasl.scram import MECHANISMS

if TYPE_CHECKING:
    from broker.api.handlers.context import NodeServices
    from broker.network.server.connection import Connection
    from broker.network.server.listeners import Server
    from broker.security.deleted_users import DeletedUsers
    from broker.security.origin import Origin

CRASH_PERIODS: Final = 4
"""How long the node keeps reporting a crash, as a multiple of `PERIOD_S` (`broker/environment/refusals.py`).

`PERIOD_S` is normally 15 minutes, so a crash is reported for an hour.
"""
REVOCATION_S: Final = 10.0
"""How long after its deletion a user can still make requests, on open connections or through the registry."""
_REGISTRY_ADDRESS: Final = "127.0.0.1"
_MECHANISMS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI")
"""The SASL mechanism names that may be recorded for a failed login. Other names are not recorded, because an
unauthenticated client can send arbitrary text."""
_USES: Final = (Operation.READ, Operation.WRITE)


class RefusalMonitor:
    def __init__(self, node: NodeServices, server: Server, deleted_users: DeletedUsers) -> None:
        self._node = node
        self._table = node.refusals
        self._server = server
        self._deleted_users = deleted_users

    # Recording.

    def add_login(self, connection: Connection) -> None:
        """Records a failed login.

        The login of an unknown user is left out, because the name might be a password that was typed into the wrong
        field.
        """
        login = connection.login.authentication
        if login is None:
            return
        if login.refused_mechanism in _MECHANISMS:
            error = ErrorCode.UNSUPPORTED_SASL_MECHANISM
            key = RefusalKey(RefusalKind.INVALID, name=login.refused_mechanism, error=error)
            self._table.add(key, address=connection.client_host)
        elif user := login.find_known_user(self._is_known):
            key = _login_key(user)
            if login.is_scram and not self._find_iterations(key):
                # A nightly job fails once, and the operator looks in the morning.
                self._table.add(key, address=connection.client_host, detail="deleted", kept_s=KEPT_MS / 1000)
            else:
                self._table.add(key, address=connection.client_host)

    def _is_known(self, user: str) -> bool:
        """Whether a name is that of a SCRAM user, for either mechanism, or of a recently deleted one.

        A deleted user stays known for as long as its logins keep failing. Otherwise the problem would look solved after
        a day.
        """
        key = _login_key(user)
        return bool(self._find_iterations(key)) or user in self._deleted_users or self._table.is_problem(key)

    def add_denial(self, origin: Origin, operation: Operation, resource: ResourceType, name: str) -> None:
        if not denials.is_relevant(origin.api_key, operation, resource, name):
            return
        key = RefusalKey(
            RefusalKind.DENIAL,
            origin.principal,
            name,
            resource=resource,
            operation=operation,
            is_optional=denials.is_optional(origin.api_key, operation),
        )
        if self._is_needed(key, origin.client_host):
            self._table.add(key, address=origin.client_host)

    def add_registry_denial(self, user: str, operation: Operation, topic: str) -> None:
        key = RefusalKey(RefusalKind.DENIAL, f"User:{user}", topic, operation=operation)
        self._table.add(key, address=_REGISTRY_ADDRESS)

    def add_crashes(self, times_ms: Iterable[int]) -> None:
        now_ms = self._node.clock.wall_ms()
        for each in times_ms:
            if abs(now_ms - each) / 1000 <= CRASH_PERIODS * self._table.period_s:
                self._table.add(RefusalKey(RefusalKind.CRASH))

    # Reporting.

    def find_unsolved(self) -> list[Refusal]:
        rows = list(self._table)
        has_logins = any(each.key.kind is RefusalKind.LOGIN for each in rows)
        session_ages_s = self._find_session_ages_s() if has_logins else {}
        return [each for each in rows if not self._is_solved(each, session_ages_s)]

    def report(self) -> list[Refusal]:
        """Returns the refusals whose cause has not been fixed, each with the ACLs and SCRAM details that explain it.

        Refusals with `is_problem` set come first, because the end of the list is dropped if the response is too long.
        """
        rows = sorted(self.find_unsolved(), key=lambda each: not each.is_problem)
        return [
            msgspec.structs.replace(
                each, deny_acls=self._find_deny_acls(each), scram_iterations=self._find_iterations(each.key)
            )
            for each in rows
        ]

    def _find_iterations(self, key: RefusalKey) -> dict[str, int] | None:
        """If `key` stands for a failed login, returns the iteration counts of that user's SCRAM credentials, by
        mechanism. Returns None for any other kind of refused request.

        The iteration count shows whether Barnabas generated the password or someone set it by hand. `barnabas doctor`
        suggests a different command for resetting the password in each case.
        """
        if key.kind is not RefusalKind.LOGIN:
            return None
        credentials, user = self._node.metadata.image.scram.credentials, key.principal.removeprefix("User:")
        found = {name: credentials.get((mechanism.type, user)) for name, mechanism in MECHANISMS.items()}
        return {name: each.iterations for name, each in found.items() if each is not None}

    def _find_session_ages_s(self) -> dict[tuple[str, str], float]:
        """Returns, for each client, how many seconds ago its newest connection logged in. The keys are (principal,
        client address)."""
        now_s = self._node.clock.monotonic()
        connections = self._server.connections
        return {
            (each.principal, each.client_host): now_s - each.login.session.began_s
            for each in connections
            if each.login.session
        }

    def _is_solved(self, row: Refusal, session_ages_s: dict[tuple[str, str], float]) -> bool:
        key = row.key
        match key.kind:
            case RefusalKind.LOGIN:
                age_s = session_ages_s.get((key.principal, row.address))
                return age_s is not None and age_s < row.last_age_s
            case RefusalKind.DENIAL:
                # A later denial is of another login with that name, such as a certificate.
                user = key.principal.removeprefix("User:")
                if self._deleted_users.was_deleted_within(user, row.last_age_s + REVOCATION_S):
                    return True
                return self._allows(key, row.address, key.operation) or not self._is_needed(key, row.address)
            case RefusalKind.TOO_LARGE:
                overrides = self._node.metadata.image.configs.of_topic(key.name)
                [limit] = self._node.dynamic_config.layers.describe_topic(overrides, ["max.message.bytes"])
                return row.size_bytes <= int(limit.value or 0)
            case _:
                return False

    def _is_needed(self, key: RefusalKey, address: str) -> bool:
        if key.operation is Operation.CREATE:  # Frameworks try to create their topics at each start.
            return key.name not in self._node.metadata.image.topics.by_name
        if key.operation is Operation.DESCRIBE_CONFIGS:  # Monitoring tools ask for those of all topics.
            return any(self._allows(key, address, each) for each in _USES)
        return True

    def _allows(self, key: RefusalKey, address: str, operation: Operation) -> bool:
        authorizer = self._node.authorizer
        if authorizer is not None and operation is Operation.IDEMPOTENT_WRITE:
            return authorizer.allows_producer_id(key.principal, address)
        return authorizer is None or authorizer.explain(key.principal, address, operation, key.resource, key.name)[0]

    def _find_deny_acls(self, row: Refusal) -> tuple[DenyAcl, ...]:
        key = row.key
        if key.kind is not RefusalKind.DENIAL or (authorizer := self._node.authorizer) is None:
            return ()
        found = []
        for operation in (key.operation, Operation.DESCRIBE, *_USES):
            is_allowed, acl = authorizer.explain(key.principal, row.address, operation, key.resource, key.name)
            if acl is not None and not is_allowed:
                pattern_type = PatternType(acl.pattern_type)
                found.append(DenyAcl(acl.principal, Operation(acl.operation), acl.resource_name, pattern_type))
        return tuple(dict.fromkeys(found))


def _login_key(user: str) -> RefusalKey:
    return RefusalKey(RefusalKind.LOGIN, f"User:{user}")
