"""The ACLs of the cluster, in the order in which they are asked for: which of them decides about a name?

    resource type -> literal or prefixed -> name -> (principal, host) -> ACLs

A question costs a few look-ups, however many ACLs there are: for the name itself, for `*`, and for those of its
beginnings that are as long as some prefixed pattern. An ACL that says no comes before all that say yes.

Counterpart: AclCache and StandardAuthorizerData.findAclRule, of which this is the same function; and
Authorizer.authorizeByResourceType.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Set
from typing import Final, NamedTuple, TypeVar

from broker.metadata.image import Acl
from broker.security.bulk_authorization import ACLS_A_NAME, Patterns, patterns_of
from broker.security.networks import Networks
from protocol.acls import EVERYONE, WILDCARD, Operation, PatternType, Permission

_ALLOWED_BY: Final = {
    Operation.DESCRIBE: frozenset(
        {Operation.DESCRIBE, Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER, Operation.ALL}
    ),
    Operation.DESCRIBE_CONFIGS: frozenset({Operation.DESCRIBE_CONFIGS, Operation.ALTER_CONFIGS, Operation.ALL}),
}
"""Who may read may also describe, and so on. That holds for ACLs that allow, and not for those that deny."""

PrincipalAndHost = tuple[str, str]
"""A principal and a host, either of which may stand for all."""
Rules = dict[PrincipalAndHost, tuple[Acl, ...]]
K = TypeVar("K")
V = TypeVar("V")


class AclDecision(NamedTuple):
    acl: Acl | None
    """The ACL that decides, if any does."""
    has_acls: bool
    """Whether there are ACLs about the resource at all, be it for others."""


class _ResourceAcls:
    """The ACLs about resources of one type."""

    __slots__ = ("_longest_first", "by_principal", "lengths", "literal", "prefixed")

    def __init__(self) -> None:
        self.literal: dict[str, Rules] = {}
        self.prefixed: dict[str, Rules] = {}
        self.lengths: Counter[int] = Counter()
        """How many prefixes there are of each length."""
        self._longest_first: list[int] = []
        self.by_principal: dict[str, dict[Acl, None]] = {}

    def copy(self) -> _ResourceAcls:
        copied = _ResourceAcls()
        copied.literal, copied.prefixed = self.literal.copy(), self.prefixed.copy()
        copied.lengths, copied._longest_first = self.lengths.copy(), self._longest_first
        copied.by_principal = self.by_principal.copy()
        return copied

    def count_length(self, name: str, change: int) -> None:
        """Takes note of a prefix that has come or gone."""
        self.lengths[len(name)] += change
        if not self.lengths[len(name)]:
            del self.lengths[len(name)]
        self._longest_first = sorted(self.lengths, reverse=True)

    def names(self, acl: Acl) -> dict[str, Rules]:
        return self.prefixed if acl.pattern_type == PatternType.PREFIXED else self.literal

    def rules_for(self, name: str) -> Iterator[Rules]:
        """Yields what there is about a name: the longest pattern first, and last what is about all names."""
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
        self._networks = Networks()
        self._own: set[int] | None = None
        """Those of the innermost mappings that no other store has, by `id`. None stands for all."""

    def copy(self) -> AclStore:
        """Returns a store that can be changed while this one stays as it is, until `settle` is called. It costs no more
        than what is changed, and a look at each name."""
        copied = type(self)()
        copied._kinds = {resource_type: kind.copy() for resource_type, kind in self._kinds.items()}
        copied._count = self._count
        copied._networks = self._networks.copy()
        copied._own = set()
        return copied

    def settle(self) -> None:
        """Has the store know that the one it is a copy of is not used any more."""
        self._own = None

    def _to_change(self, mappings: dict[str, dict[K, V]], name: str) -> dict[K, V]:
        """Returns the mapping of a name, which is the store's own from now on."""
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
        self._networks.count(acl.host, 1)

    def remove(self, acl: Acl) -> None:
        """Removes an ACL that was added. Where an equal one was added as well, under another id, that one stays."""
        kind = self._kinds[acl.resource_type]
        names = kind.names(acl)
        rules = self._to_change(names, acl.resource_name)
        identity = acl.principal, acl.host
        left = list(rules[identity])
        left.remove(acl)
        self._count -= 1
        self._networks.count(acl.host, -1)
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

    def _hosts(self, address: str) -> tuple[str, ...]:
        """Returns what ACLs may call a host."""
        return address, WILDCARD, *self._networks.with_address(address)

    def verdict(self, principal: str, host: str, operation: Operation, resource_type: int, name: str) -> AclDecision:
        """Returns the ACL that decides whether the principal may do something to the resource of that name."""
        kind = self._kinds.get(resource_type)
        if kind is None:
            return _NOTHING
        identities = [(who, where) for where in self._hosts(host) for who in (principal, EVERYONE)]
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
        """Returns those of many names to which the principal may not do something, where `default` holds for names that
        no ACL is about. Returns None if it is no less work to ask for each."""
        kind = self._kinds.get(resource_type, _ResourceAcls())
        identities = dict.fromkeys((principal, EVERYONE))
        if sum(len(kind.by_principal.get(each, ())) for each in identities) > len(names) * ACLS_A_NAME:
            return None
        hosts = self._hosts(host)
        acls = [acl for each in identities for acl in kind.by_principal.get(each, ()) if acl.host in hosts]
        allowing = _ALLOWED_BY.get(operation) or (operation, Operation.ALL)
        allowed = patterns_of(acls, allowing, Permission.ALLOW)
        denied = patterns_of(acls, (operation, Operation.ALL), Permission.DENY)
        refused = allowed.others(names)
        if denied:
            refused = refused | (names - denied.others(names))
        if default and refused:
            # Nobody is refused what no ACL is about.
            refused = refused - Patterns(kind.literal.keys(), kind.prefixed).others(refused)
        return refused

    def allows_some(self, principal: str, host: str, operation: Operation, resource_type: int) -> bool:
        """Whether ACLs let the principal do something to any name that there could be.

        Only ACLs about this very operation, or all of them, count."""
        kind = self._kinds.get(resource_type)
        if kind is None:
            return False
        hosts, operations = self._hosts(host), (operation, Operation.ALL)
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
    """The order in which Kafka keeps the ACLs of one resource. Its log names the first that denies and the last that
    allows."""
    return acl.operation, acl.principal, acl.host
