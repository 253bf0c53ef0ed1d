"""The authorizer: ACLs, super users, and the default decision for resources without ACLs.

The setting `authorizer.class.name` enables the authorizer. Without that setting, everything is allowed and nothing is
checked. The authorizer is a metadata publisher, and receives the ACLs from the metadata. Decisions are logged to
`kafka.authorizer.logger` in Kafka's format: denials at INFO, grants at DEBUG.

Counterpart: StandardAuthorizer, AclPublisher (KIP-801), AuthHelper.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Set
from enum import IntEnum
from heapq import nsmallest
from typing import Final

from broker.environment.time_slicing import portions, slices
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import Acl, MetadataImage
from broker.metadata.publishers import CHANGES_AT_ONCE, LoaderManifest, LongWork
from broker.security.acl_store import AclDecision, AclStore
from broker.security.origin import Origin
from protocol.acls import CLUSTER_NAME, Operation, PatternType, Permission, ResourceType
from protocol.apis import APIS
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid
from protocol.java_address import java_address
from protocol.operations import ALL_OPERATIONS, OPERATIONS

audit_logger = logging.getLogger("kafka.authorizer.logger")

GRANTED_MAX: Final = 10_000
FEW: Final = 50
"""The maximum number of resource names in a request that are authorized one by one. Longer lists are authorized in
bulk.
"""
LINES_AT_ONCE: Final = 100
"""How many denials are logged in one iteration of the event loop. The limit is needed because one request may name tens
of thousands of topics.
"""
UNLOGGED_MAX: Final = 50_000
"""The maximum number of denials waiting to be logged."""

ANY_NAME: Final = "hardcode"
"""A placeholder resource name. Like Kafka, the authorizer uses it to check whether an operation is allowed on at least
one resource of a type.
"""
DenialListener = Callable[[Origin, Operation, ResourceType, str], None]

_NONE_REFUSED: Final[frozenset[str]] = frozenset()


class Authorizer:
    def __init__(
        self, super_users: Iterable[str], on_denied: DenialListener | None, *, allows_without_acl: bool = False
    ) -> None:
        """Creates an authorizer without ACLs. `on_denied` is called for each denied resource that a request names.
        `allows_without_acl` says whether access is allowed to a resource that has no ACLs.
        """
        self._super_users = frozenset(super_users)
        self._allows_without_acl = allows_without_acl
        self._acls = AclStore()
        self._is_loaded = False
        self._granted: set[tuple[str, str, int, int, str]] = set()
        """A cache of the authorization checks that recently succeeded. It pays off because clients repeat the same
        requests.
        """
        self.allowed = self.denied = 0
        self._writing: set[asyncio.Task[None]] = set()
        self._unwritten = 0
        self.generation = 0
        """A counter that increases with every ACL change. Authorization decisions from before a change are no longer
        valid.
        """
        self._on_denied = on_denied

    def authorize(
        self,
        origin: Origin,
        operation: Operation,
        resource: ResourceType,
        name: str,
        *,
        log: bool = True,
        references: int = 1,
    ) -> bool:
        """Whether the request's sender (`origin`) may perform the operation on the resource.

        `references` is the number of times that the request names the resource. It is used only in the log message.

        With `log=False`, a denial is not logged. Use that if the client did not ask for the resource by name, as when
        it lists all topics.
        """
        question = origin.principal, origin.client_host, operation, resource, name
        if question in self._granted and not audit_logger.isEnabledFor(logging.DEBUG):
            self.allowed += 1
            return True
        if origin.is_own:
            return True
        if origin.principal in self._super_users:
            verdict, is_allowed = None, True
        else:
            verdict = self._verdict(origin, operation, resource, name)
            is_allowed = self._is_allowed(verdict)
            if is_allowed:
                self._remember(question)
        if is_allowed:
            self.allowed += 1
        else:
            self.denied += 1
            if log and self._on_denied is not None:
                self._on_denied(origin, operation, resource, name)
        if (log or is_allowed) and audit_logger.isEnabledFor(logging.DEBUG if is_allowed else logging.INFO):
            text = _audit_message(
                origin, operation, resource, name, references, self._rule(verdict), is_allowed=is_allowed
            )
            audit_logger.log(logging.DEBUG if is_allowed else logging.INFO, "%s", text)
        return is_allowed

    def has_granted(
        self,
        principal: str,
        client_host: str,
        operation: Operation,
        names: Iterable[str],
        resource: ResourceType = ResourceType.TOPIC,
    ) -> bool:
        """Whether the operation is allowed on all the named resources. The broker's fast paths use this check, which
        neither logs nor updates the metrics.

        - If the result is True and the caller serves the request, the caller must update the metrics with `relied_on`.
        - If the result is False, the caller leaves the request to the general path, which checks again and logs its
          decision.

        With debug logging, allowed requests must be logged too. So the result is then always False, and every request
        takes the general path.
        """
        if audit_logger.isEnabledFor(logging.DEBUG):
            return False
        if principal in self._super_users:
            return True
        for name in names:
            question = principal, client_host, operation, resource, name
            if question not in self._granted:
                # The cache is emptied when it is full, and that must not take every request off the fast path.
                if not (
                    self._is_loaded
                    and self._is_allowed(
                        self._acls.verdict(principal, java_address(client_host), operation, resource, name)
                    )
                ):
                    return False
                self._remember(question)
        return True

    def relied_on(self, names: Iterable[str]) -> None:
        self.allowed += len(set(names))

    def refused(
        self, origin: Origin, operation: Operation, resource: ResourceType, names: Iterable[str], *, log: bool = True
    ) -> frozenset[str]:
        """Returns the `names` of the resources on which the request's sender may not perform the operation."""
        names = list(names)
        if len(names) <= FEW and not audit_logger.isEnabledFor(logging.DEBUG):
            # The fast path: a client repeats the same few names in each of its commits and metadata requests.
            principal, client_host, granted = origin.principal, origin.client_host, self._granted
            for name in names:
                if (principal, client_host, operation, resource, name) not in granted:
                    break
            else:
                self.allowed += len(set(names))
                return _NONE_REFUSED
        counts = Counter(names)
        if len(counts) > FEW and not audit_logger.isEnabledFor(logging.DEBUG):
            refused = self._refused_in_bulk(origin, operation, resource, counts.keys())
            if refused is not None:
                self.allowed += len(counts) - len(refused)
                self.denied += len(refused)
                if log and refused:
                    for name in nsmallest(FEW, refused):
                        if self._on_denied is not None:
                            self._on_denied(origin, operation, resource, name)
                    if audit_logger.isEnabledFor(logging.INFO):
                        self._log_denials(origin, operation, resource, {name: counts[name] for name in refused})
                return frozenset(refused)
        return frozenset(
            [
                name
                for name, count in counts.items()
                if not self.authorize(origin, operation, resource, name, log=log, references=count)
            ]
        )

    def allows_some(self, origin: Origin, operation: Operation, resource: ResourceType) -> bool:
        """Whether the request's sender may perform the operation on at least one resource of the type, whether or not
        that resource exists.
        """
        return self.authorize(origin, operation, resource, ANY_NAME, log=False, references=0) or self._acls.allows_some(
            origin.principal, java_address(origin.client_host), operation, resource
        )

    def allows_all(self, origin: Origin, operation: Operation, resource: ResourceType) -> bool:
        """Whether the request's sender may perform the operation on all present and future resources of the type. The
        check is not logged, and not counted in the metrics.
        """
        if origin.is_own or origin.principal in self._super_users:
            return True
        self._check_loaded()
        return self._acls.allows_all(origin.principal, java_address(origin.client_host), operation, resource)

    def operations(self, origin: Origin, resource: ResourceType, name: str) -> int:
        """Returns the operations that the request's sender may perform on a resource, as a bit field. Bit n stands for
        the operation with the number n.
        """
        if origin.is_own or origin.principal in self._super_users:
            return ALL_OPERATIONS[resource]
        return sum(
            1 << operation
            for operation in OPERATIONS[resource]
            if self._is_allowed(self._verdict(origin, operation, resource, name))
        )

    def explain(
        self, principal: str, client_host: str, operation: Operation, resource: ResourceType, name: str
    ) -> tuple[bool, Acl | None]:
        """Returns whether the ACLs allow the operation, and the deciding ACL. The check is not logged, and not counted
        in the metrics.
        """
        verdict = self._acls.verdict(principal, java_address(client_host), operation, resource, name)
        return self._is_allowed(verdict), verdict.acl

    def allows_producer_id(self, principal: str, client_host: str) -> bool:
        """Whether the principal may send InitProducerId without a transactional id. The check is not logged, and not
        counted in the metrics.
        """
        return (
            self.explain(principal, client_host, Operation.IDEMPOTENT_WRITE, ResourceType.CLUSTER, CLUSTER_NAME)[0]
            or self.explain(principal, client_host, Operation.WRITE, ResourceType.TOPIC, ANY_NAME)[0]
            or self._acls.allows_some(principal, java_address(client_host), Operation.WRITE, ResourceType.TOPIC)
        )

    @property
    def acl_count(self) -> int:
        return len(self._acls)

    def _refused_in_bulk(
        self, origin: Origin, operation: Operation, resource: ResourceType, names: Set[str]
    ) -> Set[str] | None:
        """Returns the same result as `self.refused()`, but is faster for many names. Returns None if checking the names
        one by one would be as fast.
        """
        if origin.is_own or origin.principal in self._super_users:
            return frozenset()
        self._check_loaded()
        host, default = java_address(origin.client_host), self._allows_without_acl
        return self._acls.refused(origin.principal, host, operation, resource, names, default=default)

    def _log_denials(
        self, origin: Origin, operation: Operation, resource: ResourceType, refused: Mapping[str, int]
    ) -> None:
        """Logs the denials of one request, a few in each iteration of the event loop.

        `refused` maps each denied resource name to the number of times that the request names it.

        At most `UNLOGGED_MAX` denials may wait to be logged. If this request's denials do not fit, a single log line
        reports their number instead.
        """
        if self._unwritten + len(refused) > UNLOGGED_MAX:
            requested = f"{origin.principal} is Denied operation = {operation.name} from host = {origin.client_host}"
            audit_logger.info("Principal = %s on %d resources of type %s", requested, len(refused), resource.name)
            return

        async def write() -> None:
            for some in slices(list(refused.items()), LINES_AT_ONCE):
                for name, references in some:
                    rule = self._rule(self._verdict(origin, operation, resource, name))
                    text = _audit_message(origin, operation, resource, name, references, rule, is_allowed=False)
                    audit_logger.info("%s", text)
                self._unwritten -= len(some)
                await asyncio.sleep(0)

        self._unwritten += len(refused)
        task = asyncio.get_running_loop().create_task(write())
        self._writing.add(task)
        task.add_done_callback(self._writing.discard)

    def _check_loaded(self) -> None:
        if not self._is_loaded:
            raise ApiError(ErrorCode.UNKNOWN_SERVER_ERROR, "The ACLs are not known yet.")

    def _verdict(self, origin: Origin, operation: Operation, resource: ResourceType, name: str) -> AclDecision:
        self._check_loaded()
        return self._acls.verdict(origin.principal, java_address(origin.client_host), operation, resource, name)

    def _remember(self, question: tuple[str, str, int, int, str]) -> None:
        if len(self._granted) >= GRANTED_MAX:
            self._granted.clear()
        self._granted.add(question)

    def _is_allowed(self, verdict: AclDecision) -> bool:
        if verdict.acl is not None:
            return verdict.acl.permission_type == Permission.ALLOW
        return self._allows_without_acl and not verdict.has_acls

    def _rule(self, verdict: AclDecision | None) -> str:
        if verdict is None:
            return "SuperUser"
        if verdict.acl is not None:
            return f"MatchingAcl(acl={_format_acl(verdict.acl)})"
        return "DefaultAllow" if self._is_allowed(verdict) else "DefaultDeny"

    # The ACLs.

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> LongWork | None:
        changes = {} if delta.acls_delta is None else delta.acls_delta.changes
        known = delta.image.acls.acls
        if len(changes) > CHANGES_AT_ONCE:
            return lambda: self._change_copy(changes, known)
        if [acl_id for acl_id, acl in changes.items() if _change(self._acls, known.get(acl_id), acl)]:
            self._forget_decisions()
        self._is_loaded = True
        return None

    async def _change_copy(self, changes: Mapping[Uuid, Acl | None], known: Mapping[Uuid, Acl]) -> None:
        """Applies many ACL changes to a copy of the ACL store, and then replaces the store with the copy. So no request
        is authorized against a mix of old and new ACLs.

        `changes` maps each ACL id to its new ACL, or to None if the ACL was deleted. `known` has the old ACLs, by id.
        """
        acls = self._acls.copy()
        for some in portions(changes.items(), CHANGES_AT_ONCE):
            for acl_id, acl in some:
                _change(acls, known.get(acl_id), acl)
            await asyncio.sleep(0)
        self._acls = acls
        acls.settle()
        self._forget_decisions()
        self._is_loaded = True

    def _forget_decisions(self) -> None:
        self._granted.clear()
        self.generation += 1


def _change(acls: AclStore, before: Acl | None, acl: Acl | None) -> bool:
    """Replaces the ACL `before` with `acl` in the store. `before` is None for an addition, and `acl` is None for a
    removal. Returns whether anything changed.
    """
    if before == acl:
        return False
    if before is not None:
        acls.remove(before)
    if acl is not None:
        acls.add(acl)
    return True


def _audit_message(
    origin: Origin,
    operation: Operation,
    resource: ResourceType,
    name: str,
    references: int,
    rule: str,
    *,
    is_allowed: bool,
) -> str:
    api = APIS.get(origin.api_key)
    return (
        f"Principal = {origin.principal} is {'Allowed' if is_allowed else 'Denied'} operation = {operation.name} "
        f"from host = {java_address(origin.client_host)} on resource = {_pascal_case(resource.name)}:LITERAL:{name} "
        f"for request = {'' if api is None else api.name} with resourceRefCount = {references} based on rule {rule}"
    )


def _format_acl(acl: Acl) -> str:
    return (
        f"StandardAcl(resourceType={_name(ResourceType, acl.resource_type)}, resourceName={acl.resource_name}, "
        f"patternType={_name(PatternType, acl.pattern_type)}, principal={acl.principal}, host={acl.host}, "
        f"operation={_name(Operation, acl.operation)}, permissionType={_name(Permission, acl.permission_type)})"
    )


def _name(kind: type[IntEnum], number: int) -> str:
    """Returns Kafka's name for an enum value, or "UNKNOWN". Unknown values can occur in metadata records from later
    releases.
    """
    return next((each.name for each in kind if each == number), "UNKNOWN")


def _pascal_case(name: str) -> str:
    return "".join(word.capitalize() for word in name.split("_"))
