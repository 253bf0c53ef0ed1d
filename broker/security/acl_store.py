"""The cluster's ACLs, indexed for authorization.

    resource type -> literal or prefixed -> name -> (principal, host) -> ACLs

A check takes a few dictionary lookups, regardless of the number of ACLs. For literal ACLs, it looks up the resource's
name and `*`. For prefixed ACLs, it tries only the prefix lengths that are in use. For example, if all prefixes have 3
or 5 characters, the topic `orders` needs the lookups `ord` and `order`. A deny ACL overrides all allow ACLs.

Counterpart: AclCache, StandardAuthorizerData.findAclRule (with identical results), Authorizer.authorizeByResourceType.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Set
from typing import Final, NamedTuple

from broker.metadata.image import Acl
from broker.security.acl_hosts import AclHosts
from protocol.acls import EVERYONE, WILDCARD, Operation, PatternType, Permission

_ALLOWED_BY: Final = {
    Operation.DESCRIBE: frozenset(
        {Operation.DESCRIBE, Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER, Operation.ALL}
    ),
    Operation.DESCRIBE_CONFIGS: frozenset({Operation.DESCRIBE_CONFIGS, Operation.ALTER_CONFIGS, Operation.ALL}),
}
"""Maps an operation to all operations that imply it in an allow ACL.

For example, an ACL that allows Read also allows Describe. Deny ACLs have no such implications.
"""

PrincipalAndHost = tuple[str, str]
"""The principal and the host of an ACL. Either may be a wildcard."""
Rules = dict[PrincipalAndHost, tuple[Acl, ...]]


ACLS_A_NAME: Final = 30
"""How many ACLs can be scanned in the time that it takes to look up one resource name. The store uses this ratio to
choose between scanning a principal's ACLs and looking up each name in a request."""


class Patterns:
    """A set of literal resource names and prefixes. Testing a name against the set takes under a microsecond, so the
    set is used to authorize many names at once.

    Authorizing names this way gives the same results as `AclStore.verdict`, but does not identify the deciding ACL.
    """

    __slots__ = ("_names", "_prefixes", "matches_all")

    def __init__(self, names: Set[str], prefixes: Iterable[str]) -> None:
        self._names = names
        self.matches_all = WILDCARD in self._names
        # Drop prefixes that extend another prefix. Then at most one can match a name: the last that does not sort after
        # it. If all sort after the name, the comparison simply fails.
        self._prefixes: list[str] = []
        for prefix in sorted(prefixes):
            if not self._prefixes or not prefix.startswith(self._prefixes[-1]):
                self._prefixes.append(prefix)

    def __bool__(self) -> bool:
        return bool(self._names or self._prefixes)

    def others(self, names: Set[str]) -> Set[str]:
        """Returns the `names` that match no literal name and no prefix in this set."""
        if self.matches_all:
            return frozenset()
        left, prefixes = names - self._names, self._prefixes
        if not prefixes:
            return left
        return {name for name in left if not name.startswith(prefixes[bisect_right(prefixes, name) - 1])}


def patterns_of(acls: Iterable[Acl], operations: Iterable[int], permission: int) -> Patterns:
    """Selects the ACLs that have this permission type and one of the `operations`. Returns their resource patterns."""
    wanted, permission = frozenset(map(int, operations)), int(permission)  # plain ints compare faster
    chosen = [acl for acl in acls if acl.operation in wanted and acl.permission_type == permission]
    return Patterns(
        {acl.resource_name for acl in chosen if acl.pattern_type != PatternType.PREFIXED},
        [acl.resource_name for acl in chosen if acl.pattern_type == PatternType.PREFIXED],
    )


class AclDecision(NamedTuple):
    acl: Acl | None
    """The ACL that allowed or denied the operation. None if no ACL matched."""
    has_acls: bool
    """Whether the resource has any ACLs, even for other principals."""


class _ResourceAcls:
    """The ACLs of one resource type."""

    __slots__ = ("_longest_first", "by_principal", "lengths", "literal", "prefixed")

    def __init__(self) -> None:
        self.literal: dict[str, Rules] = {}
        self.prefixed: dict[str, Rules] = {}
        self.lengths: Counter[int] = Counter()
        """Maps each prefix length to the number of prefixed patterns with that length. A lookup tries only these
        lengths.
        """
        self._longest_first: list[int] = []
        self.by_principal: dict[str, dict[Acl, None]] = {}

    def copy(self) -> _ResourceAcls:
        copied = _ResourceAcls()
        copied.literal, copied.prefixed = self.literal.copy(), self.prefixed.copy()
        copied.lengths, copied._longest_first = self.lengths.copy(), self._longest_first
        copied.by_principal = self.by_principal.copy()
        return copied

    def count_length(self, name: str, change: int) -> None:
        """Updates `lengths` for the prefix `name`. `change` is 1 if the prefix was added, and -1 if it was removed."""
        self.lengths[len(name)] += change
        if not self.lengths[len(name)]:
            del self.lengths[len(name)]
        self._longest_first = sorted(self.lengths, reverse=True)

    def names(self, acl: Acl) -> dict[str, Rules]:
        return self.prefixed if acl.pattern_type == PatternType.PREFIXED else self.literal

    def rules_for(self, name: str) -> Iterator[Rules]:
        """Yields the ACLs of each resource pattern that matches `name`: the longest pattern first, and the wildcard
        last.
        """
        if (rules := self.literal.get(name)) is not None:
            yield rules
        if self.prefixed:
            size = len(name)
            for length in self._longest_first:
                if length <= size and (rules := self.prefixed.get(name[:length])) is not None:
                    yield rules
        if name != WILDCARD and (rules := self.literal.get(WILDCARD)) is not None:
            yield rules


class AclStore:
    def __init__(self) -> None:
        self._kinds: dict[int, _ResourceAcls] = {}
        self._count = 0
        self._hosts = AclHosts()
        self._own: set[int] | None = None
        """The `id()` of each inner dictionary that this copy-on-write store has already copied, and so may change in
        place.

        None if this store shares no dictionaries with another store.
        """

    def copy(self) -> AclStore:
        """Returns a copy-on-write copy of the store, at a cost proportional to the number of resource names.

        Changes to the copy do not affect this store. Call `settle` on the copy once this store is no longer used.
        """
        copied = type(self)()
        copied._kinds = {resource_type: kind.copy() for resource_type, kind in self._kinds.items()}
        copied._count = self._count
        copied._hosts = self._hosts.copy()
        copied._own = set()
        return copied

    def settle(self) -> None:
        """Ends copy-on-write for a store that `copy` has returned. From now on, the store changes its dictionaries in
        place. Call this once the original store is no longer used.
        """
        self._own = None

    def _to_change[K, V](self, mappings: dict[str, dict[K, V]], name: str) -> dict[K, V]:
        """Returns `mappings[name]` as a dictionary that the caller may change.

        A missing dictionary is created. A dictionary that is shared with another store is copied first.
        """
        mapping = mappings.get(name)
        if mapping is None:
            mapping = mappings[name] = {}
        elif self._own is None or id(mapping) in self._own:
            return mapping
        else:
            mapping = mappings[name] = dict(mapping)
        if self._own is not None:
            self._own.add(id(mapping))
        return mapping

    def __len__(self) -> int:
        return self._count

    def add(self, acl: Acl) -> None:
        kind = self._kinds.get(acl.resource_type)
        if kind is None:
            kind = self._kinds[acl.resource_type] = _ResourceAcls()
        names = kind.names(acl)
        if names is kind.prefixed and acl.resource_name not in names:
            kind.count_length(acl.resource_name, 1)
        rules = self._to_change(names, acl.resource_name)
        identity = acl.principal, acl.host
        rules[identity] = (*rules.get(identity, ()), acl)
        self._to_change(kind.by_principal, acl.principal)[acl] = None
        self._count += 1
        self._hosts.add(acl.host)

    def remove(self, acl: Acl) -> None:
        """Removes an ACL. If an equal ACL was added under a different id, that one stays in the store."""
        kind = self._kinds[acl.resource_type]
        names = kind.names(acl)
        rules = self._to_change(names, acl.resource_name)
        identity = acl.principal, acl.host
        left = list(rules[identity])
        left.remove(acl)
        self._count -= 1
        self._hosts.remove(acl.host)
        if acl not in left:
            of_principal = self._to_change(kind.by_principal, acl.principal)
            del of_principal[acl]
            if not of_principal:
                del kind.by_principal[acl.principal]
        if left:
            rules[identity] = tuple(left)
            return
        del rules[identity]
        if rules:
            return
        del names[acl.resource_name]
        if names is kind.prefixed:
            kind.count_length(acl.resource_name, -1)

    def verdict(self, principal: str, host: str, operation: Operation, resource_type: int, name: str) -> AclDecision:
        """Decides whether the ACLs allow the operation. The result has the deciding ACL, if any. It also says whether
        the resource has ACLs at all.
        """
        kind = self._kinds.get(resource_type)
        if kind is None:
            return _NOTHING
        identities = [(user, where) for where in self._hosts.matching(host) for user in (principal, EVERYONE)]
        allowing = _ALLOWED_BY.get(operation) or (operation, Operation.ALL)
        allowed: Acl | None = None
        has_acls = False
        for rules in kind.rules_for(name):
            has_acls = True
            allowed_here: Acl | None = None
            denied: Acl | None = None
            for identity in identities:
                for acl in rules.get(identity, ()):
                    if acl.permission_type == Permission.ALLOW:
                        if acl.operation in allowing:
                            allowed_here = acl if allowed_here is None else max(acl, allowed_here, key=_order)
                    elif acl.operation in (operation, Operation.ALL):
                        denied = acl if denied is None else min(acl, denied, key=_order)
            if denied is not None:
                return AclDecision(denied, True)
            allowed = allowed_here or allowed
        return AclDecision(allowed, has_acls)

    def refused(
        self,
        principal: str,
        host: str,
        operation: Operation,
        resource_type: int,
        names: Set[str],
        *,
        default: bool,
    ) -> Set[str] | None:
        """Returns the resource `names` on which the principal may not perform the operation. `default` says whether
        access is allowed to a resource that has no ACLs.

        This method scans all of the principal's ACLs once. If the principal has very many ACLs, checking the names one
        by one is faster. The result is then None, and the caller must check each name itself.
        """
        kind = self._kinds.get(resource_type, _ResourceAcls())
        identities = dict.fromkeys((principal, EVERYONE))
        if sum(len(kind.by_principal.get(each, ())) for each in identities) > len(names) * ACLS_A_NAME:
            return None
        hosts = self._hosts.matching(host)
        acls = [acl for each in identities for acl in kind.by_principal.get(each, ()) if acl.host in hosts]
        allowing = _ALLOWED_BY.get(operation) or (operation, Operation.ALL)
        allowed = patterns_of(acls, allowing, Permission.ALLOW)
        denied = patterns_of(acls, (operation, Operation.ALL), Permission.DENY)
        refused = allowed.others(names)
        if denied:
            refused = refused | (names - denied.others(names))
        if default and refused:
            # Names without ACLs are allowed.
            refused = refused - Patterns(kind.literal.keys(), kind.prefixed).others(refused)
        return refused

    def allows_all(self, principal: str, host: str, operation: Operation, resource_type: int) -> bool:
        """Whether the operation is allowed on every resource of the type.

        That requires a wildcard ACL that allows the operation, and no ACL that denies it for any resource name.
        """
        kind, hosts = self._kinds.get(resource_type, _ResourceAcls()), self._hosts.matching(host)
        acls = [acl for each in (principal, EVERYONE) for acl in kind.by_principal.get(each, ()) if acl.host in hosts]
        allowed = patterns_of(acls, _ALLOWED_BY.get(operation) or (operation, Operation.ALL), Permission.ALLOW)
        return allowed.matches_all and not patterns_of(acls, (operation, Operation.ALL), Permission.DENY)

    def allows_some(self, principal: str, host: str, operation: Operation, resource_type: int) -> bool:
        """Whether ACLs allow the operation on at least one resource of this type. The resource need not exist.

        An ACL is considered only if its operation is exactly this one, or All.
        """
        kind = self._kinds.get(resource_type)
        if kind is None:
            return False
        hosts, operations = self._hosts.matching(host), (operation, Operation.ALL)
        allowed: list[Acl] = []
        denied_names: set[str] = set()
        denied_prefixes: set[str] = set()
        for each in dict.fromkeys((principal, EVERYONE)):
            for acl in kind.by_principal.get(each, ()):
                if acl.operation not in operations or acl.host not in hosts:
                    continue
                if acl.permission_type == Permission.ALLOW:
                    allowed.append(acl)
                elif acl.pattern_type == PatternType.PREFIXED:
                    denied_prefixes.add(acl.resource_name)
                elif acl.resource_name == WILDCARD:
                    return False
                else:
                    denied_names.add(acl.resource_name)
        lengths = {len(prefix) for prefix in denied_prefixes}
        for acl in allowed:
            is_literal = acl.pattern_type == PatternType.LITERAL
            if is_literal and acl.resource_name == WILDCARD:
                return True
            if is_literal and acl.resource_name in denied_names:
                continue
            if not any(acl.resource_name[:length] in denied_prefixes for length in lengths):
                return True
        return False


_NOTHING: Final = AclDecision(None, False)


def _order(acl: Acl) -> tuple[int, str, str]:
    """Returns the key that sorts one resource's ACLs in the same order as Kafka.

    The order matters because Kafka's authorizer log names the first matching deny ACL or the last matching allow ACL.
    """
    return acl.operation, acl.principal, acl.host
